// The frozen bundles differ only in this text. The fixture has the second one.

import { query } from "#onebox";
import { GetEdition } from "#schema";

query(GetEdition, () => ({ text: "second" }));
