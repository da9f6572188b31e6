apiVersion: v2
name: election-agent
description: Leader election as a service
type: application
version: 1.0.1
appVersion: 1.0.1
