/** Separates the names that a project has chosen from words that are frequent in any code or prose. */

const KEYWORDS = `abstract any async await bigint boolean break case catch class const constructor continue declare def
default delete elif else enum export exports extends false finally for from function implements import infer instanceof
int interface keyof let module namespace never new null number object package private protected prototype public
readonly require return returns self static string super switch this throw true try type typeof undefined unknown var
void while with yield param`;
const ENGLISH = `all also and are been but can each has have how into its may more must not only other should such than
that the their them then there these they use used was were what when where which will would you your`;

const COMMON = new Set(`${KEYWORDS} ${ENGLISH}`.split(/\s/));

/** Returns false for keywords, common English words, and ASCII identifiers of one or two characters. */
export function isName(word: string): boolean {
  return !/^[\w$]{1,2}$/.test(word) && !COMMON.has(word.toLowerCase());
}
