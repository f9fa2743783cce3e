/**
 * Objects and arrays of the codec's own that are known to carry nothing which would have to be refused. Nor does any value of the
 * same hidden class, and its properties need not be listed. A model is never the sender's object, to which more may be added later.
 */

import type { HiddenClasses } from './hidden-classes.ts';
import type { ValueInspector } from './inspector.ts';
import { sameKeys } from './shape-trie.ts';

/** Values whose properties are listed before a model is made, or made anew: who sends few never asks for hidden classes. */
export const LISTINGS_PER_MODEL = 1_024;

const { getOwnPropertyDescriptors, getOwnPropertyNames, getOwnPropertySymbols } = Object;

/** Of the plain objects of one shape. */
export class ObjectModel {
  declare private readonly inspector: ValueInspector;
  declare private readonly keys: readonly string[];
  declare private readonly spread: (value: object) => object;
  private known: { readonly classes: HiddenClasses; readonly model: object } | undefined = undefined;
  private listings = 0;

  /** @param spread of this shape alone: V8 gives a copy the hidden class of its original where it has seen few others */
  constructor(inspector: ValueInspector, keys: readonly string[], spread: (value: object) => object) {
    this.inspector = inspector;
    this.keys = keys;
    this.spread = spread;
  }

  /** Once there is one. An object of its hidden class has the shape's keys as its named properties, and none is an accessor. */
  get object(): object | undefined {
    return this.known?.model;
  }

  /** Whether a plain object with as many enumerable keys as the shape has these, in their order, and no others. */
  isMatch(value: object): boolean {
    const { known } = this;
    return known?.classes.areSame(value, known.model) === true || this.isListedMatch(value);
  }

  private isListedMatch(value: object): boolean {
    const { keys } = this;
    let index = 0;
    for (const key in value) if (key !== keys[index++]) return false;
    if (!this.hasNoMore(value)) return false;
    this.listed(value);
    return true;
  }

  /** An object has turned out to have the shape's keys, all enumerable, and no others. */
  listed(value: object): void {
    if (++this.listings === LISTINGS_PER_MODEL) this.learn(value);
  }

  private hasNoMore(value: object): boolean {
    // By name: a loop also shows what somebody has added to Object.prototype.
    return sameKeys(this.keys, getOwnPropertyNames(value)) && getOwnPropertySymbols(value).length === 0;
  }

  /** Also where there is a model: V8 gives up a hidden class when a field of whole numbers has its first fraction. */
  private learn(value: object): void {
    this.listings = 0;
    // A hidden class does not tell which indices its objects have; and to copy an accessor would run it once more.
    if (this.keys.some(beginsWithDigit)) return;
    const classes = this.inspector.hiddenClasses?.();
    if (classes === undefined || !Object.values(getOwnPropertyDescriptors(value)).every(isData)) return;
    const model = this.spread(value) as Record<string, unknown>;
    for (const key of this.keys) {
      // It must not keep the message alive.
      if (typeof model[key] !== 'number') model[key] = null;
    }
    if (classes.isDescribed(model)) this.known = { classes, model };
  }
}

const beginsWithDigit = (key: string): boolean => /^\d/.test(key);
const isData = (descriptor: PropertyDescriptor): boolean => Object.hasOwn(descriptor, 'value');

/** One of each kind of elements that V8 tells apart: any values, whole numbers, fractions. None may have holes, which a prototype can fill. */
const ARRAYS: readonly (readonly unknown[])[] = [[null], [0], [0.5]];

/** Of plain arrays. */
export class ArrayModels {
  declare private readonly inspector: ValueInspector;
  private classes: HiddenClasses | undefined = undefined;
  private listings = 0;

  constructor(inspector: ValueInspector) {
    this.inspector = inspector;
  }

  /** Whether an array has no properties but its elements and `length`. False also where it can't tell: then they are listed. */
  isBare(value: readonly unknown[]): boolean {
    const { classes } = this;
    if (classes === undefined) {
      if (this.listings < LISTINGS_PER_MODEL && ++this.listings === LISTINGS_PER_MODEL)
        this.classes = this.inspector.hiddenClasses?.();
      return false;
    }
    for (let index = 0; index < ARRAYS.length; index++)
      if (classes.areSame(value, ARRAYS[index] as object)) return true;
    return false;
  }
}
