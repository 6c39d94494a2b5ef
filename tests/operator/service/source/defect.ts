// The bug of a defective version. It affects only work with a fragile name.
import { version } from "./version.ts";

const depth = (): number => depth() + 1;

export function breakOn(name: string) {
  if (!name.includes("fragile")) return;
  if (version.Defect === "throw") throw new Error("a defect");
  if (version.Defect === "recurse") depth();
  while (version.Defect === "loop");
}
