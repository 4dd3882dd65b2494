//! Loads the keys that sign and verify the JWTs of the v3 API.

use std::{fmt, fs};

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED,
    ECDSA_P384_SHA384_FIXED_SIGNING, ECDSA_P521_SHA512_FIXED, ECDSA_P521_SHA512_FIXED_SIGNING,
    ED25519, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, ParsedPublicKey,
    RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512,
    RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_2048_8192_SHA256,
    RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384,
    RSA_PSS_SHA512, RsaEncoding, RsaKeyPair, RsaParameters, RsaPssSaltLength,
    VerificationAlgorithm,
};
use quorate_core::base::error::Refusal;
use quorate_core::config::JwtConfig;
use quorate_core::state::v3::auth::jwt::{HashAlgorithm, JwtAlgorithm, JwtOptions, KeyFamily};
use quorate_shell::Signer;
use rustls::pki_types::PrivateKeyDer;

use crate::platform::{read_private_key, read_public_key};

/// etcd 3.4 signs with a longer PSS salt than the standard allows.
const LONG_SALT_256: RsaParameters = with_long_salt(RSA_PSS_2048_8192_SHA256);
const LONG_SALT_384: RsaParameters = with_long_salt(RSA_PSS_2048_8192_SHA384);
const LONG_SALT_512: RsaParameters = with_long_salt(RSA_PSS_2048_8192_SHA512);

const fn with_long_salt(standard: RsaParameters) -> RsaParameters {
    standard.with_pss_salt_length(RsaPssSaltLength::Max)
}

/// The keys that `-auth-token` names.
pub(crate) struct JwtKeys {
    params: JwtOptions,
    kind: KeyMaterial,
}

enum KeyMaterial {
    Secret(hmac::Key),
    Pair {
        /// The public key, parsed once for each accepted verification algorithm.
        public: Vec<ParsedPublicKey>,
        private: Option<SigningKey>,
    },
}

enum SigningKey {
    Rsa(RsaKeyPair, &'static dyn RsaEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

/// The aws-lc parameters of a JWT algorithm, for signing and for verification.
enum LcAlgorithm {
    Rsa(&'static dyn RsaEncoding, &'static [&'static dyn VerificationAlgorithm]),
    Ecdsa(&'static EcdsaSigningAlgorithm, &'static [&'static dyn VerificationAlgorithm]),
    Ed25519,
    Hmac(hmac::Algorithm),
}

impl JwtKeys {
    /// Reads the keys.
    ///
    /// # Errors
    /// A file cannot be read, or its key does not match the algorithm.
    pub(crate) fn load(jwt: &JwtConfig) -> Result<Self, Refusal> {
        let refused = |cause| {
            Refusal::new(format!("cannot use the keys of -auth-token: {cause}"))
                .hint(keygen_hint(jwt.algorithm))
                .hint(
                    "all members need the same keys, so that each accepts the tokens of the others",
                )
        };
        let params = jwt.options();
        Ok(Self { params, kind: KeyMaterial::load(jwt).map_err(refused)? })
    }
}

impl KeyMaterial {
    fn load(jwt: &JwtConfig) -> Result<Self, String> {
        let JwtConfig { algorithm, public_key: public, private_key: private, .. } = jwt;
        let scheme = lc_algorithm(*algorithm);
        if let LcAlgorithm::Hmac(hmac) = scheme {
            let file = private.as_deref().unwrap_or_default();
            let secret = fs::read(file).map_err(|error| format!("cannot read {file}: {error}"))?;
            if secret.is_empty() {
                return Err(format!("{file} is empty"));
            }
            return Ok(Self::Secret(hmac::Key::new(hmac, &secret)));
        }
        let name = algorithm.name();
        let mismatch = |file: &str| format!("the key in {file} does not match sign-method {name}");
        let pair = private.as_deref().map(|file| {
            scheme.parse_private(&read_private_key(file)?).ok_or_else(|| mismatch(file))
        });
        let pair = pair.transpose()?;
        let given = public
            .as_deref()
            .map(|file| scheme.parse_public(&read_public_key(file)?).ok_or_else(|| mismatch(file)));
        let derived = || pair.as_ref().and_then(|pair| scheme.parse_public(pair.public()));
        let verifiers = given.transpose()?.or_else(derived).ok_or("priv-key is missing")?;
        if let (Some(pair), Some(private), Some(public)) = (&pair, private, public) {
            let signature = pair.sign(&[]).ok_or_else(|| mismatch(private))?;
            if !verifiers.iter().any(|public| public.verify_sig(&[], &signature).is_ok()) {
                return Err(format!("private key {private} does not match public key {public}"));
            }
        }
        Ok(Self::Pair { public: verifiers, private: pair })
    }
}

impl LcAlgorithm {
    fn parse_private(&self, key: &PrivateKeyDer<'_>) -> Option<SigningKey> {
        match (self, key) {
            (Self::Rsa(encoding, _), PrivateKeyDer::Pkcs1(key)) => {
                Some(SigningKey::Rsa(RsaKeyPair::from_der(key.secret_pkcs1_der()).ok()?, *encoding))
            }
            (Self::Rsa(encoding, _), PrivateKeyDer::Pkcs8(key)) => {
                let key = RsaKeyPair::from_pkcs8(key.secret_pkcs8_der());
                key.ok().map(|key| SigningKey::Rsa(key, *encoding))
            }
            (Self::Ecdsa(algorithm, _), PrivateKeyDer::Sec1(key)) => {
                let key = EcdsaKeyPair::from_private_key_der(algorithm, key.secret_sec1_der());
                key.ok().map(SigningKey::Ecdsa)
            }
            (Self::Ecdsa(algorithm, _), PrivateKeyDer::Pkcs8(key)) => {
                let key = EcdsaKeyPair::from_pkcs8(algorithm, key.secret_pkcs8_der());
                key.ok().map(SigningKey::Ecdsa)
            }
            (Self::Ed25519, PrivateKeyDer::Pkcs8(key)) => {
                Ed25519KeyPair::from_pkcs8(key.secret_pkcs8_der()).ok().map(SigningKey::Ed25519)
            }
            _ => None,
        }
    }

    fn parse_public(&self, key: &[u8]) -> Option<Vec<ParsedPublicKey>> {
        match self {
            Self::Rsa(_, algorithms) | Self::Ecdsa(_, algorithms) => algorithms
                .iter()
                .map(|algorithm| ParsedPublicKey::new(*algorithm, key).ok())
                .collect(),
            Self::Ed25519 => Some(vec![ParsedPublicKey::new(&ED25519, key).ok()?]),
            Self::Hmac(_) => None,
        }
    }
}

impl SigningKey {
    fn public(&self) -> &[u8] {
        match self {
            Self::Rsa(key, _) => key.public_key().as_ref(),
            Self::Ed25519(key) => key.public_key().as_ref(),
            Self::Ecdsa(key) => key.public_key().as_ref(),
        }
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self {
            Self::Rsa(key, encoding) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(*encoding, &random, text, &mut signature).ok()?;
                Some(signature)
            }
            Self::Ed25519(key) => Some(key.try_sign(text).ok()?.as_ref().to_vec()),
            Self::Ecdsa(key) => Some(key.sign(&random, text).ok()?.as_ref().to_vec()),
        }
    }
}

impl Signer for JwtKeys {
    fn terms(&self) -> JwtOptions {
        self.params
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        match &self.kind {
            KeyMaterial::Secret(key) => Some(hmac::sign(key, text).as_ref().to_vec()),
            KeyMaterial::Pair { private, .. } => private.as_ref()?.sign(text),
        }
    }

    fn verifies(&self, text: &[u8], signature: &[u8]) -> bool {
        match &self.kind {
            KeyMaterial::Secret(key) => hmac::verify(key, text, signature).is_ok(),
            KeyMaterial::Pair { public, .. } => {
                public.iter().any(|public| public.verify_sig(text, signature).is_ok())
            }
        }
    }
}

impl fmt::Debug for JwtKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JwtKeys").field("params", &self.params).finish_non_exhaustive()
    }
}

fn lc_algorithm(algorithm: JwtAlgorithm) -> LcAlgorithm {
    use HashAlgorithm::{Sha256, Sha384, Sha512};
    use LcAlgorithm::{Ecdsa, Hmac, Rsa};
    match algorithm.family {
        KeyFamily::Rsa => match algorithm.digest {
            Sha256 => Rsa(&RSA_PKCS1_SHA256, &[&RSA_PKCS1_2048_8192_SHA256]),
            Sha384 => Rsa(&RSA_PKCS1_SHA384, &[&RSA_PKCS1_2048_8192_SHA384]),
            Sha512 => Rsa(&RSA_PKCS1_SHA512, &[&RSA_PKCS1_2048_8192_SHA512]),
        },
        KeyFamily::RsaPss => match algorithm.digest {
            Sha256 => Rsa(&RSA_PSS_SHA256, &[&RSA_PSS_2048_8192_SHA256, &LONG_SALT_256]),
            Sha384 => Rsa(&RSA_PSS_SHA384, &[&RSA_PSS_2048_8192_SHA384, &LONG_SALT_384]),
            Sha512 => Rsa(&RSA_PSS_SHA512, &[&RSA_PSS_2048_8192_SHA512, &LONG_SALT_512]),
        },
        KeyFamily::Ecdsa => match algorithm.digest {
            Sha256 => Ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING, &[&ECDSA_P256_SHA256_FIXED]),
            Sha384 => Ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING, &[&ECDSA_P384_SHA384_FIXED]),
            Sha512 => Ecdsa(&ECDSA_P521_SHA512_FIXED_SIGNING, &[&ECDSA_P521_SHA512_FIXED]),
        },
        KeyFamily::Ed25519 => LcAlgorithm::Ed25519,
        KeyFamily::Hmac => match algorithm.digest {
            Sha256 => Hmac(hmac::HMAC_SHA256),
            Sha384 => Hmac(hmac::HMAC_SHA384),
            Sha512 => Hmac(hmac::HMAC_SHA512),
        },
    }
}

/// Returns the openssl commands that generate keys for `algorithm`.
fn keygen_hint(algorithm: JwtAlgorithm) -> String {
    let curve = match algorithm.digest {
        HashAlgorithm::Sha256 => "prime256v1",
        HashAlgorithm::Sha384 => "secp384r1",
        HashAlgorithm::Sha512 => "secp521r1",
    };
    let make = match algorithm.family {
        KeyFamily::Hmac => {
            return "generate a secret with openssl rand -hex -out PRIV-KEY 64".to_owned();
        }
        KeyFamily::Rsa | KeyFamily::RsaPss => "openssl genrsa -out PRIV-KEY 2048".to_owned(),
        KeyFamily::Ed25519 => "openssl genpkey -algorithm ed25519 -out PRIV-KEY".to_owned(),
        KeyFamily::Ecdsa => format!("openssl ecparam -name {curve} -genkey -noout -out PRIV-KEY"),
    };
    format!("generate a key pair with {make} and openssl pkey -in PRIV-KEY -pubout -out PUB-KEY")
}
