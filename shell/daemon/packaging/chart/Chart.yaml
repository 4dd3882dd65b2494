apiVersion: v2
name: quorate
description: A clustered key-value store that serves etcd's v3 and v2 APIs
version: 0.10.0
appVersion: 0.10.0
