apiVersion: v2
name: zk-agent
description: An ensemble of ZooKeeper-compatible servers
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.25.0-0"
