//! Finds the fields with the options `login_token` and `login_account`, and edits them in encoded
//! messages.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, ServiceDescriptor, Value};

use crate::options;

/// A string in a request or a response, possibly within single messages.
#[derive(Debug, Clone)]
pub struct MarkedField {
    message: MessageDescriptor,
    path: Vec<FieldDescriptor>,
}

/// Returns the path to each field with a flag of `onebox.field`. No path enters a type twice.
pub fn paths_with(message: &MessageDescriptor, flag: &str) -> Vec<Vec<FieldDescriptor>> {
    fn search(
        message: &MessageDescriptor,
        flag: &str,
        path: &mut Vec<FieldDescriptor>,
        unmarked: &mut Vec<MessageDescriptor>,
    ) -> Vec<Vec<FieldDescriptor>> {
        let mut found = Vec::new();
        for field in message.fields() {
            path.push(field.clone());
            if options::flag(&field.options(), "onebox.field", flag) {
                found.push(path.clone());
            } else if let Some(inner) = field.kind().as_message()
                && !unmarked.contains(inner)
                && path.iter().all(|it| it.parent_message() != inner)
            {
                found.extend(search(inner, flag, path, unmarked));
            }
            path.pop();
        }
        unmarked.extend(found.is_empty().then(|| message.clone()));
        found
    }
    search(message, flag, &mut Vec::new(), &mut Vec::new())
}

/// Returns true if a method of a service can return the token of a login.
pub fn has_logins(service: &ServiceDescriptor) -> bool {
    service.methods().any(|method| MarkedField::token(&method.output()).is_some())
}

impl MarkedField {
    /// Returns the field of a response that receives the token of a login.
    pub fn token(response: &MessageDescriptor) -> Option<MarkedField> {
        MarkedField::find(response, "login_token")
    }

    /// Returns the field of a request whose value limits the guesses.
    pub fn account(request: &MessageDescriptor) -> Option<MarkedField> {
        MarkedField::find(request, "login_account")
    }

    fn find(message: &MessageDescriptor, flag: &str) -> Option<MarkedField> {
        let path = paths_with(message, flag).pop()?;
        Some(MarkedField { message: message.clone(), path })
    }

    /// Returns the value, which is empty in an absent message.
    pub fn read(&self, encoded: &[u8]) -> String {
        let message =
            DynamicMessage::decode(self.message.clone(), encoded).ok().map(Value::Message);
        let inner = |value: Value, field| Some(value.as_message()?.get_field(field).into_owned());
        let value = message.and_then(|it| self.path.iter().try_fold(it, inner));
        value.as_ref().and_then(Value::as_str).unwrap_or_default().to_owned()
    }

    /// Returns the message with another value. It stays the same if it lacks the field's parent.
    pub fn replace(&self, encoded: &[u8], text: &str) -> Vec<u8> {
        let replaced = || {
            let mut whole = DynamicMessage::decode(self.message.clone(), encoded).ok()?;
            let (last, parents) = self.path.split_last()?;
            let mut parent = &mut whole;
            for field in parents {
                parent.has_field(field).then_some(())?;
                parent = parent.get_field_mut(field).as_message_mut()?;
            }
            parent.try_set_field(last, Value::String(text.to_owned())).ok()?;
            Some(whole.encode_to_vec())
        };
        replaced().unwrap_or_else(|| encoded.to_vec())
    }
}
