// The frozen bundles differ only in this text.

import { query } from "#onebox";
import { GetEdition } from "#schema";

query(GetEdition, () => ({ text: "project" }));
