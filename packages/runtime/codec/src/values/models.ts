/**
 * Models are objects and arrays that the codec owns and knows to be valid. A value with the same hidden class as a
 * model is valid too, so its properties need not be listed. A model is never the sender's own object, which could gain
 * properties later.
 */

import type { HiddenClasses } from './hidden-classes.ts';
import type { ValueInspector } from './inspector.ts';
import { Kind, newView, type ViewConstructor } from './kinds.ts';
import { sameKeys } from './shape-trie.ts';

/** The number of values checked by listing before a model is built or rebuilt. Light use never loads hidden classes. */
export const LISTINGS_PER_MODEL = 1_024;

const { getOwnPropertyDescriptors, getOwnPropertyNames, getOwnPropertySymbols } = Object;

/** The model for plain objects of one shape. */
export class ObjectModel {
  declare private readonly inspector: ValueInspector;
  declare private readonly keys: readonly string[];
  declare private readonly spread: (value: object) => object;
  private known: { readonly classes: HiddenClasses; readonly model: object } | undefined = undefined;
  private listings = 0;

  /**
   * @param spread A copy function used only for this shape. V8 preserves the hidden class if the function sees few
   * others.
   */
  constructor(inspector: ValueInspector, keys: readonly string[], spread: (value: object) => object) {
    this.inspector = inspector;
    this.keys = keys;
    this.spread = spread;
  }

  /**
   * The model, if built. An object with its hidden class has exactly the shape's named properties, and no accessors.
   */
  get object(): object | undefined {
    return this.known?.model;
  }

  /**
   * Returns whether a plain object has exactly the shape's keys, in order. The caller has already compared the key
   * count.
   */
  isMatch(value: object): boolean {
    return this.hasClassOf(value) || this.isListedMatch(value);
  }

  /** Returns whether the model exists and has the same hidden class as a plain object. */
  hasClassOf(value: object): boolean {
    const { known } = this;
    return known?.classes.areSame(value, known.model) === true;
  }

  private isListedMatch(value: object): boolean {
    const { keys } = this;
    let index = 0;
    for (const key in value) if (key !== keys[index++]) return false;
    if (!this.hasNoMore(value)) return false;
    this.listed(value);
    return true;
  }

  /** Counts an object that was found by listing to have exactly the shape's keys, all enumerable. */
  listed(value: object): void {
    if (++this.listings === LISTINGS_PER_MODEL) this.learn(value);
  }

  private hasNoMore(value: object): boolean {
    // Compare own names, because `for...in` also lists properties added to Object.prototype.
    return sameKeys(this.keys, getOwnPropertyNames(value)) && getOwnPropertySymbols(value).length === 0;
  }

  /** Builds or rebuilds the model. V8 replaces a hidden class when an integer field first holds a fraction. */
  private learn(value: object): void {
    this.listings = 0;
    // A hidden class does not cover index keys. Accessors are excluded because copying them would run them again.
    if (this.keys.some(beginsWithDigit)) return;
    const classes = this.inspector.hiddenClasses?.();
    if (classes === undefined || !Object.values(getOwnPropertyDescriptors(value)).every(isData)) return;
    const model = this.spread(value) as Record<string, unknown>;
    for (const key of this.keys) {
      // The model must not keep the message's contents alive.
      if (typeof model[key] !== 'number') model[key] = null;
    }
    if (classes.isDescribed(model)) this.known = { classes, model };
  }
}

const beginsWithDigit = (key: string): boolean => /^\d/.test(key);
const isData = (descriptor: PropertyDescriptor): boolean => Object.hasOwn(descriptor, 'value');

/** One array per packed V8 elements kind: any values, integers and doubles. */
const ARRAYS: readonly (readonly unknown[])[] = [[null], [0], [0.5]];
/** The kinds that can have holes. V8 also gives them to dense arrays, such as literals once it has seen sparse ones. */
const HOLEY_ARRAYS: readonly (readonly unknown[])[] = [
  Object.assign(new Array(2), [0]),
  Object.assign(new Array(2), [0.5]),
  Object.assign(new Array(2), [null]),
];

/** Returns true if an array is known to have no holes. An element of the prototype would hide one. */
const isDense = (value: readonly unknown[]): boolean => Array.prototype.length === 0 && !value.includes(undefined);

/** The elements kinds that hold only numbers and holes, each with the bytes that such a number needs. */
const NUMBER_ARRAYS: readonly (readonly [model: readonly number[], width: 4 | 8])[] = [
  [[0], 4],
  [[0.5], 8],
  [HOLEY_ARRAYS[0] as number[], 4],
  [HOLEY_ARRAYS[1] as number[], 8],
];
/** Without a model, checking an array of numbers reads its elements. This many of them count as one listing. */
const NUMBERS_PER_LISTING = 16;

/** The models for plain arrays. */
export class ArrayModels {
  declare private readonly inspector: ValueInspector;
  private classes: HiddenClasses | undefined = undefined;
  private listings = 0;

  constructor(inspector: ValueInspector) {
    this.inspector = inspector;
  }

  /**
   * Returns true if the array is known to have only elements and `length`. Otherwise the caller must list its
   * properties.
   */
  isBare(value: readonly unknown[]): boolean {
    const classes = this.classes ?? this.count(1);
    if (classes === undefined) return false;
    for (let index = 0; index < ARRAYS.length; index++)
      if (classes.areSame(value, ARRAYS[index] as object)) return true;
    for (let index = 0; index < HOLEY_ARRAYS.length; index++)
      if (classes.areSame(value, HOLEY_ARRAYS[index] as object)) return isDense(value);
    return false;
  }

  /**
   * Returns 4 if the array is known to be dense, without added properties and to hold only 32-bit integers, and 8 if it
   * holds any numbers. Zero is inconclusive.
   */
  numberWidth(value: readonly unknown[]): 0 | 4 | 8 {
    const classes = this.classes ?? this.count(Math.ceil(value.length / NUMBERS_PER_LISTING));
    const width = classes && NUMBER_ARRAYS.find(([model]) => classes.areSame(value, model))?.[1];
    return width !== undefined && isDense(value) ? width : 0;
  }

  private count(listings: number): HiddenClasses | undefined {
    if (this.listings >= LISTINGS_PER_MODEL) return undefined;
    this.listings += listings;
    if (this.listings >= LISTINGS_PER_MODEL) this.classes = this.inspector.hiddenClasses?.();
    return this.classes;
  }
}

const EMPTY = {};
const DATE = new Date(0);
const MAP = new Map<never, never>();
const SET = new Set<never>();
const BUFFER = new ArrayBuffer(0);

/** The models for empty objects, Dates, Maps, Sets and ArrayBuffers. */
export class BuiltinModels {
  declare private readonly inspector: ValueInspector;
  private classes: HiddenClasses | undefined = undefined;
  private listings = 0;

  constructor(inspector: ValueInspector) {
    this.inspector = inspector;
  }

  /** Returns true if a non-proxy object is known to be of this kind, without added properties. False is inconclusive. */
  isBare(value: object, kind: Kind): boolean {
    const { classes } = this;
    if (classes === undefined) {
      if (this.listings < LISTINGS_PER_MODEL && ++this.listings === LISTINGS_PER_MODEL)
        this.classes = this.inspector.hiddenClasses?.();
      return false;
    }
    if (!classes.areSame(value, modelOf(kind))) return false;
    // A hidden class does not cover index keys.
    for (const _key in value) return false;
    return true;
  }
}

function modelOf(kind: Kind): object {
  if (kind === Kind.Date) return DATE;
  if (kind === Kind.Plain) return EMPTY;
  if (kind === Kind.Map) return MAP;
  return kind === Kind.Set ? SET : BUFFER;
}

/** Without a model, checking a view reads its bytes. This many of them count as one listing. */
const BYTES_PER_LISTING = 4_096;

/** The models for typed arrays and Buffers. */
export class ViewModels {
  declare private readonly inspector: ValueInspector;
  private classes: HiddenClasses | undefined = undefined;
  private readonly models = new Map<ViewConstructor, object>();
  private listings = 0;

  constructor(inspector: ValueInspector) {
    this.inspector = inspector;
  }

  /** Returns true if a view of this class is known to have no added properties. False is inconclusive. */
  isBare(value: ArrayBufferView, view: ViewConstructor): boolean {
    if (this.listings < LISTINGS_PER_MODEL) {
      this.listings += Math.ceil(value.byteLength / BYTES_PER_LISTING);
      if (this.listings >= LISTINGS_PER_MODEL) this.classes = this.inspector.hiddenClasses?.();
    }
    if (this.classes === undefined) return false;
    let model = this.models.get(view);
    if (model === undefined) this.models.set(view, (model = newView(view, new ArrayBuffer(0), 0, 0)));
    return this.classes.areSame(value, model);
  }
}
