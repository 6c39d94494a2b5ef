// Names each type that the release has added.

export type {
  Calendar,
  Compactor,
  Conversion,
  Converted,
  Group,
  PasswordCost,
  Preparation,
  Prepared,
  Secrets,
  Signer,
  Value,
  Weekday,
} from "#onebox";
