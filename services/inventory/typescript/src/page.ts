// The page size of GetStock and ListLocations.

const SIZE_DEFAULT = 50;
const SIZE_MAX = 1_000;

/** Returns the size of the page, or `undefined` if the caller wants the whole list. */
export function size(pageSize: number, pageToken: string): number | undefined {
  return pageSize || pageToken ? Math.min(pageSize || SIZE_DEFAULT, SIZE_MAX) : undefined;
}
