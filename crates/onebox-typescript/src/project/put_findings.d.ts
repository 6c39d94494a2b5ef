// Types that make tsc report facts about the argument of each `put`. `put_findings.rs` appends them
// to a temporary copy of `schema.ts`.

/** A finding is an error about `this`, because an argument of type `any` fits every parameter. */
export type $Report<Table extends string, Fields> = [Fields] extends [never]
  ? unknown
  : `finding ${Table} ${Fields & string}`;

/** The fields that the argument lacks, or may lack. */
export type $Omitted<Row, Given> = {
  [Field in keyof Row]-?: Given extends { [Same in Field]: unknown } ? never : Field;
}[keyof Row];

/** A row whose renamed fields stay recognizable in a copy. */
export type $Marked<Row, Others> = {
  [Field in keyof Row]: Field extends keyof Others ? Row[Field] & { $stored: Field } : Row[Field];
};

/** `any`, `never` and a `Struct` have every key. */
type $IsStored<Value> = string extends keyof Value
  ? false
  : "$stored" extends keyof Value
    ? true
    : false;

/** The fields that keep their stored value, although the argument has one under another name. */
export type $Stale<Row, Given, Others> = {
  [Field in keyof Others]: Exclude<Others[Field], keyof Row> & keyof Given extends never
    ? never
    : $IsStored<NonNullable<Given[Field & keyof Given]>> extends true
      ? Field & keyof Row
      : never;
}[keyof Others];
