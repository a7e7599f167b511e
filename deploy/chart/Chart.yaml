apiVersion: v2
name: narad
description: A durable work queue over plain HTTP
type: application
version: 0.1.0
kubeVersion: ">=1.25.0-0"
home: https://github.com/narad-mq/narad
