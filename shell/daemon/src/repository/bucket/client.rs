//! Configures `object_store` from AWS's variables.

use std::env;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{
    BackoffConfig, Certificate, ClientConfigKey, ClientOptions, HeaderMap, HeaderValue, RetryConfig,
};
use quorate_core::base::error::Refusal;
use quorate_core::base::text::decode;

use super::errors::root_cause;
use crate::environment::read_variable;
use crate::platform::default_provider;

/// The default limits a whole request to 30 s, which is too short for a large backup. These limit the time
/// from a request to its response, and between two pieces of that. Parts need an uplink of 1 Mbit/s.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const BULK_READ_TIMEOUT: Duration = Duration::from_secs(300);

/// About ten seconds of refused connections. A signature is valid for longer than the timeout.
const RETRIES: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(200),
        max_backoff: Duration::from_secs(2),
        base: 3.0,
    },
    max_retries: 8,
    retry_timeout: Duration::from_secs(300),
};

/// All interruptions of one download share these. Each continuation is signed anew.
const BULK_RETRIES: RetryConfig =
    RetryConfig { max_retries: 100, retry_timeout: Duration::from_secs(24 * 3600), ..RETRIES };

/// The variables of a role that need another one. The library would use the machine's role instead.
const ROLE_VARIABLES: [[&str; 2]; 3] = [
    ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    ["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"],
    ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
];

/// The clients of one bucket.
pub(super) struct Clients {
    pub(super) store: AmazonS3,
    /// Is more patient, for the parts of an upload and for long downloads.
    pub(super) bulk: AmazonS3,
    /// Adds `If-None-Match` to each request, because the library cannot complete an upload conditionally.
    pub(super) creating: AmazonS3,
}

/// Builds the clients. That looks up no credential yet.
pub(super) fn build(bucket: &str) -> Result<Clients, Refusal> {
    // This fails only if the process has a provider already.
    let _ = default_provider().install_default();
    let (builder, options) = read_settings()?;
    // The server verifies each part by the hash in its signature.
    let builder = builder.with_bucket_name(bucket).with_retry(RETRIES).with_unsigned_payload(false);
    let invalid = |error: object_store::Error| {
        Refusal::new(format!(
            "cannot prepare requests with these AWS_ variables: {}",
            root_cause(&error)
        ))
    };
    let store = builder.clone().with_client_options(options.clone()).build().map_err(invalid)?;
    let builder = builder.with_credentials(store.credentials().clone());
    let patient = match read_variable("AWS_READ_TIMEOUT") {
        Some(_) => options,
        None => options.with_read_timeout(BULK_READ_TIMEOUT),
    };
    let bulk = builder.clone().with_client_options(patient.clone()).with_retry(BULK_RETRIES);
    let condition =
        ("if-none-match".parse().expect("the name is valid"), HeaderValue::from_static("*"));
    let creating = builder
        .with_client_options(patient.with_default_headers(HeaderMap::from_iter([condition])));
    Ok(Clients {
        store,
        bulk: bulk.build().map_err(invalid)?,
        creating: creating.build().map_err(invalid)?,
    })
}

/// Like [`AmazonS3Builder::from_env`], but cleans the values, ignores empty ones, and knows more of them.
fn read_settings() -> Result<(AmazonS3Builder, ClientOptions), Refusal> {
    let mut builder = AmazonS3Builder::new();
    let mut options = ClientOptions::new().with_timeout_disabled().with_read_timeout(READ_TIMEOUT);
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("AWS_")) {
        let key = match name.as_str() {
            "AWS_EC2_METADATA_SERVICE_ENDPOINT" => Ok(Key::MetadataEndpoint),
            _ => name.to_ascii_lowercase().parse(),
        };
        let (Ok(key), Some(value)) = (key, read_variable(&name)) else { continue };
        match key {
            Key::Client(key) => options = options.with_config(key, value),
            Key::Endpoint | Key::S3Endpoint | Key::StsEndpoint | Key::MetadataEndpoint => {
                let url = check_endpoint(&name, &value)?;
                if matches!(key, Key::Endpoint | Key::S3Endpoint) && url.starts_with("http:") {
                    options = options.with_config(ClientConfigKey::AllowHttp, "true");
                }
                builder = builder.with_config(key, url);
            }
            _ => builder = builder.with_config(key, value),
        }
    }
    let endpoint =
        [Key::S3Endpoint, Key::Endpoint].iter().find_map(|it| builder.get_config_value(it));
    if builder.get_config_value(&Key::AccessKeyId).is_none() {
        check_role()?;
    } else if endpoint.is_some_and(|url| url.starts_with("http:")) {
        // The library would refuse a machine without CAs, although nothing needs one.
        options = options.with_no_system_certificates(true);
    }
    if let Some(path) = read_variable("AWS_CA_BUNDLE") {
        options = read_certificates(&path)?
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate);
    }
    Ok((builder, options))
}

fn check_endpoint(variable: &str, value: &str) -> Result<String, Refusal> {
    match reqwest::Url::parse(value) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && !value.contains('@') => {
            Ok(url.as_str().trim_end_matches('/').to_owned())
        }
        // The value may have a password, so it is not repeated.
        _ => Err(Refusal::new(format!("{variable} must be a URL without credentials"))
            .hint("use the form https://HOST:PORT")),
    }
}

/// Refuses settings with which the library would fall back to the machine's role, although another is meant.
fn check_role() -> Result<(), Refusal> {
    let has = |name| read_variable(name).is_some();
    if ROLE_VARIABLES.iter().any(|pair| pair.iter().all(|it| has(it)))
        || has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
    {
        return Ok(());
    }
    if let Some([one, other]) = ROLE_VARIABLES.iter().find(|[one, _]| has(one)) {
        return Err(
            Refusal::new(format!("{one} needs {other}")).hint(super::errors::CREDENTIALS_HINT)
        );
    }
    let is_disabled = read_variable("AWS_EC2_METADATA_DISABLED");
    let cause = if has("AWS_PROFILE") {
        "AWS_PROFILE is set, but profiles are not read"
    } else if is_disabled.is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        "no variable has credentials for the bucket, and AWS_EC2_METADATA_DISABLED is set"
    } else {
        return Ok(());
    };
    Err(Refusal::new(cause).hint(super::errors::CREDENTIALS_HINT))
}

fn read_certificates(path: &str) -> Result<Vec<Certificate>, Refusal> {
    let unusable =
        |cause: String| Refusal::new(format!("cannot use AWS_CA_BUNDLE={path}: {cause}"));
    let bytes = std::fs::read(path).map_err(|error| unusable(error.to_string()))?;
    let text = decode(&bytes).map_err(|error| unusable(error.to_string()))?;
    match Certificate::from_pem_bundle(text.as_bytes()) {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(unusable("it has no certificate in PEM".to_owned())),
    }
}
