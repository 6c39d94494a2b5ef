//! The Unicode forms of a password, which devices spell differently.

use unicode_normalization::UnicodeNormalization;

/// Returns the distinct spellings of a password. Hash the first one (NFKC), and try all of them against
/// a stored hash, because an older hash may have any form. A password in ASCII has only one.
pub fn password_forms(password: &str) -> Vec<String> {
    let mut forms = vec![String::from_iter(password.nfkc())];
    let others = [password.nfc().collect(), password.nfd().collect(), password.nfkd().collect()];
    for form in [password.to_owned()].into_iter().chain(others) {
        if !forms.contains(&form) {
            forms.push(form);
        }
    }
    forms
}

/// Returns true for a text with a hash of Argon2 or of bcrypt. Some frameworks add a prefix.
pub fn is_password_hash(text: &str) -> bool {
    let beginnings = ["$2a$", "$2b$", "$2x$", "$2y$", "$argon2d$", "$argon2i$", "$argon2id$"];
    beginnings.iter().any(|it| text.contains(it))
}

/// Returns true for a text that begins like a hash of bcrypt.
pub fn is_bcrypt(text: &str) -> bool {
    ["$2a$", "$2b$", "$2y$"].iter().any(|prefix| text.starts_with(prefix))
}
