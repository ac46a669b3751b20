apiVersion: v2
name: gabion-csi
description: Volumes on a Gabion cluster
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
