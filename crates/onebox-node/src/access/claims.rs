//! Derives the caller, its tenants and its roles from the claims of a verified JWT.
//!
//! Invariant: each error names the claim and the setting that disagree.

use onebox_gateway::{Access, CallerKind, IssuerSettings};
use onebox_service::Caller;
use onebox_service::login::is_own_role;
use serde_json::Value;

/// The roles that the console needs.
const ADMIN_ROLES: [&str; 2] = ["admin", "events"];
/// The claims whose text is a list with spaces (RFC 8693, and Entra ID).
const SCOPES: [&str; 2] = ["scope", "scp"];

/// The rules of one issuer.
pub(super) struct ClaimRules {
    settings: IssuerSettings,
    callers: Vec<Condition>,
    admins: Vec<Condition>,
    /// Each role with a condition that grants it.
    grants: Vec<(String, Condition)>,
}

/// Holds if a claim has a value, or contains it.
struct Condition {
    claim: String,
    value: String,
}

impl ClaimRules {
    /// # Errors
    /// A condition or a grant is invalid.
    pub(super) fn new(settings: IssuerSettings) -> Result<ClaimRules, String> {
        let invalid = |setting, text: &str, example| {
            format!("{} contains {text:?}; write it like {example:?}", settings.name_of(setting))
        };
        let conditions = |setting, texts: &[String]| -> Result<Vec<Condition>, String> {
            let parse =
                |it: &String| Condition::parse(it).ok_or_else(|| invalid(setting, it, "sub=7"));
            texts.iter().map(parse).collect()
        };
        let grant = |text: &String| {
            let parsed = text.split_once(" if ").and_then(|(role, condition)| {
                Some((role.trim().to_owned(), Condition::parse(condition)?))
            });
            parsed.ok_or_else(|| invalid("jwt_grants", text, "clerk if groups=shop"))
        };
        Ok(ClaimRules {
            callers: conditions("jwt_callers", &settings.jwt_callers)?,
            admins: conditions("jwt_admins", &settings.jwt_admins)?,
            grants: settings.jwt_grants.iter().map(grant).collect::<Result<_, _>>()?,
            settings,
        })
    }

    /// Returns what a token with these claims allows.
    ///
    /// # Errors
    /// The rest of a sentence that begins with "the token is invalid".
    pub(super) fn access(&self, claims: &Value) -> Result<Access, String> {
        self.check_audience(claims)?;
        // Callers with the same name can read each other's stored responses.
        let subject = claims["sub"].as_str().filter(|subject| !subject.is_empty());
        let subject = subject.ok_or("its claim sub is missing, empty or no text")?;
        let name = match &self.settings.name[..] {
            "" => subject.to_owned(),
            issuer => format!("{issuer}:{subject}"),
        };
        let mut roles = self.texts(claims, "jwt_role_claims", &self.settings.jwt_role_claims)?;
        let granted = self.grants.iter().filter(|(_, condition)| condition.holds(claims));
        roles.extend(granted.map(|(role, _)| role.clone()));
        let tenants = if self.admins.iter().any(|condition| condition.holds(claims)) {
            roles.extend(ADMIN_ROLES.map(str::to_owned));
            Vec::new()
        } else {
            self.check_caller(claims)?;
            self.tenants(claims)?
        };
        roles.retain(|role| !is_own_role(role));
        let caller = Caller { name, roles, has_all_roles: false };
        Ok(Access { kind: CallerKind::Jwt, caller, tenants })
    }

    fn check_audience(&self, claims: &Value) -> Result<(), String> {
        let IssuerSettings { jwt_audience: own, jwt_audience_claims: names, .. } = &self.settings;
        let found = self.texts(claims, "jwt_audience_claims", names)?;
        if found.iter().any(|it| it == own || onebox_input::list(own).any(|own| own == it)) {
            return Ok(());
        }
        Err(format!(
            "its claim {} is {found:?}, but {} is {own:?}; {} names the claim",
            names.join(" or "),
            self.settings.name_of("jwt_audience"),
            self.settings.name_of("jwt_audience_claims"),
        ))
    }

    fn check_caller(&self, claims: &Value) -> Result<(), String> {
        if self.callers.is_empty() || self.callers.iter().any(|it| it.holds(claims)) {
            return Ok(());
        }
        let mut names = Vec::from_iter(self.callers.iter().map(|it| &it.claim[..]));
        names.dedup();
        let setting = self.settings.name_of("jwt_callers");
        let hint = if names.contains(&"email") { "; an address needs email_verified" } else { "" };
        Err(format!("its claim {} meets no condition in {setting}{hint}", names.join(" or ")))
    }

    /// Returns no tenants for a caller of all tenants.
    fn tenants(&self, claims: &Value) -> Result<Vec<String>, String> {
        let IssuerSettings { jwt_tenant: fixed, jwt_tenant_claims: names, .. } = &self.settings;
        let tenants = match fixed.is_empty() {
            true => self.texts(claims, "jwt_tenant_claims", names)?,
            false => vec![fixed.clone()],
        };
        if tenants.is_empty() {
            return Err(format!(
                "it has no claim {}; name the claim in {}, or one tenant in {}",
                names.join(" or "),
                self.settings.name_of("jwt_tenant_claims"),
                self.settings.name_of("jwt_tenant"),
            ));
        }
        Ok(if tenants.iter().any(|tenant| tenant == "*") { Vec::new() } else { tenants })
    }

    /// Returns the texts in all claims that a setting names.
    fn texts(
        &self,
        claims: &Value,
        setting: &str,
        names: &[String],
    ) -> Result<Vec<String>, String> {
        let mut all = Vec::new();
        for name in names {
            for value in values(claims, name) {
                let text = value.as_str().ok_or_else(|| {
                    let setting = self.settings.name_of(setting);
                    format!("its claim {name} is neither a text nor a list of texts; see {setting}")
                })?;
                all.extend(words(name, text).map(str::to_owned));
            }
        }
        Ok(all)
    }
}

impl Condition {
    fn parse(text: &str) -> Option<Condition> {
        let (claim, value) = text.split_once('=')?;
        let (claim, value) = (claim.trim().to_owned(), value.trim().to_owned());
        // `a==b`, `a!=b` and `a="b"` would silently never hold.
        let is_plain = !value.starts_with(['=', '"', '\'']) && !claim.ends_with('!');
        (!claim.is_empty() && !value.is_empty() && is_plain).then_some(Condition { claim, value })
    }

    fn holds(&self, claims: &Value) -> bool {
        values(claims, &self.claim).iter().any(|value| match value {
            Value::String(address) if self.claim == "email" => {
                is_verified(claims, address) && address.eq_ignore_ascii_case(&self.value)
            }
            Value::String(text) => words(&self.claim, text).any(|word| word == self.value),
            other => self.value.parse::<Value>().is_ok_and(|value| value == *other),
        })
    }
}

/// Returns true if the provider vouches for an address. With many, a user can enter any address.
fn is_verified(claims: &Value, address: &str) -> bool {
    // Google verifies a foreign address once, and its mailbox may have another owner by now.
    let is_foreign = claims["iss"].as_str().is_some_and(|it| it.ends_with("accounts.google.com"))
        && claims["hd"].is_null()
        && !address.ends_with("@gmail.com");
    !is_foreign && (claims["email_verified"] == true || claims["email_verified"] == "true")
}

fn words<'t>(claim: &str, text: &'t str) -> impl Iterator<Item = &'t str> {
    let is_scope = SCOPES.contains(&claim);
    text.split(move |letter| is_scope && letter == ' ')
}

/// Returns the elements of a claim, or its one value.
fn values<'c>(claims: &'c Value, name: &str) -> &'c [Value] {
    match find(claims, name) {
        None | Some(Value::Null) => &[],
        Some(Value::Array(values)) => values,
        Some(value) => std::slice::from_ref(value),
    }
}

/// Finds a claim. A dot is part of a name, as in a URL, or else leads into a nested object.
fn find<'c>(object: &'c Value, name: &str) -> Option<&'c Value> {
    let nested = |(dot, _)| find(object.get(&name[..dot])?, &name[dot + 1..]);
    object.get(name).or_else(|| name.rmatch_indices('.').find_map(nested))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the name, the roles and the tenants, or the error.
    fn access(settings: &str, mut claims: Value) -> String {
        let settings = toml::from_str(&format!("jwt_audience = 'shop, 17'\n{settings}")).unwrap();
        for (claim, default) in [("sub", "ann"), ("aud", "shop")] {
            claims.as_object_mut().unwrap().entry(claim).or_insert(default.into());
        }
        match ClaimRules::new(settings).and_then(|rules| rules.access(&claims)) {
            Ok(Access { caller, tenants, .. }) => {
                format!("{} {:?} {tenants:?}", caller.name, caller.roles)
            }
            Err(error) => error,
        }
    }

    #[test]
    fn a_claim_is_nested_or_namespaced_and_one_text_or_a_list() {
        assert_eq!(access("", json!({"roles": "a b", "tenant": "x"})), r#"ann ["a b"] ["x"]"#);
        let settings = "name = 'b2b'\njwt_tenant_claims = ['https://a.example/org.id']\n\
                        jwt_role_claims = ['resource_access.my.app.roles', 'scope', 'absent']";
        let claims = json!({
            "aud": ["other", "17"], "https://a.example/org": {"id": "x"}, "scope": "b c",
            "resource_access": {"my.app": {"roles": ["a"]}}, "roles": ["ignored"],
        });
        assert_eq!(access(settings, claims), r#"b2b:ann ["a", "b", "c"] ["x"]"#);
    }

    #[test]
    fn conditions_select_callers_roles_and_administrators() {
        let settings = "jwt_tenant = 'x'\njwt_callers = ['hd=a.example']\n\
                        jwt_grants = ['clerk if groups=cn=shop,o=a']\n\
                        jwt_admins = ['email=ann@b.example']";
        let clerk = json!({"hd": "a.example", "groups": ["cn=shop,o=a"], "tenant": "*"});
        assert_eq!(access(settings, clerk), r#"ann ["clerk"] ["x"]"#);
        let admin = |is_verified| json!({"email": "Ann@b.example", "email_verified": is_verified});
        assert_eq!(access(settings, admin(true)), r#"ann ["admin", "events"] []"#);
        let mut at_google = admin(true);
        at_google["iss"] = "https://accounts.google.com".into();
        assert!(access(settings, at_google.clone()).contains("meets no condition"));
        at_google["hd"] = "b.example".into();
        assert!(access(settings, at_google).contains("admin"));
        assert_eq!(
            access(settings, admin(false)),
            "its claim hd meets no condition in gateway.jwt_callers"
        );
    }

    #[test]
    fn an_error_names_the_claim_and_the_setting() {
        for (settings, claims, claim, setting) in [
            ("", json!({"aud": "account"}), r#"aud is ["account"]"#, "gateway.jwt_audience_claims"),
            ("", json!({}), "tenants or tenant", "gateway.jwt_tenant_claims"),
            ("name = 'b'", json!({"roles": {}}), "claim roles", r#"jwt_role_claims of "b""#),
            ("jwt_admins = ['sub==ann']", json!({}), "sub==ann", "gateway.jwt_admins"),
            ("jwt_grants = ['clerk=ann']", json!({}), "clerk=ann", "gateway.jwt_grants"),
        ] {
            let error = access(settings, claims);
            assert!(error.contains(claim) && error.contains(setting), "{error}");
        }
    }
}
