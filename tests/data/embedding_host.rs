//! The project into which `.ci/embedding` embeds Quorate.

#[test]
fn rustls_keeps_its_default_provider_beside_a_cluster_with_tls() {
    let builder = quorate::embed::ClusterBuilder::temporary(3).flag("peer-auto-tls", "true");
    let cluster = builder.start().expect("the members connect to each other");
    assert!(url::Url::parse(&cluster.endpoints()[0]).is_ok());
    assert!(rustls::crypto::CryptoProvider::get_default().is_none(), "the host chooses it");
    // This panics if rustls has two providers.
    rustls::ClientConfig::builder();
}
