//! Derives the type of all commands, their encoding and their admission from one list.

macro_rules! declare {
    (
        numbered { $($(#[$doc:meta])* $name:ident($type:ty) = $number:literal,)+ }
        without_fields { $($(#[$unit_doc:meta])* $unit:ident($path:path) = $unit_number:literal,)+ }
        unnumbered { $($(#[$other_doc:meta])* $other:ident($other_type:ty),)+ }
    ) => {
        /// A request of an operator or a node to one partition.
        #[derive(Debug, Clone)]
        pub enum PartitionCommand {
            $($(#[$doc])* $name($type),)+
            $($(#[$unit_doc])* $unit($path),)+
            $($(#[$other_doc])* $other($other_type),)+
        }

        impl PartitionCommand {
            /// Encodes the command for another node. Returns `None` if the protocol between nodes
            /// has an older form for it, or if it never leaves its node.
            #[must_use]
            pub fn encode(&self) -> Option<EncodedCommand> {
                let (number, request) = match self {
                    $(Self::$name(command) => ($number, command.encode_to_vec()),)+
                    $(Self::$unit(_) => ($unit_number, Vec::new()),)+
                    $(Self::$other(_))|+ => return None,
                };
                Some(EncodedCommand { number, request })
            }

            /// Decodes a command. Returns `None` if this build does not have it.
            #[must_use]
            pub fn decode(encoded: &EncodedCommand) -> Option<PartitionCommand> {
                match encoded.number {
                    $($number => Message::decode(&encoded.request[..]).ok().map(Self::$name),)+
                    $($unit_number => encoded.request.is_empty().then_some(Self::$unit($path)),)+
                    _ => None,
                }
            }

            /// Passes the command to the admission, as its own type.
            pub(crate) fn submit(self, admission: impl seam::Admission) {
                match self {
                    $(Self::$name(command) => admission.admit(command),)+
                    $(Self::$unit(command) => admission.admit(command),)+
                    $(Self::$other(command) => admission.admit(command),)+
                }
            }
        }
    };
}

pub(super) use declare;
