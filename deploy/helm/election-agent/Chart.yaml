apiVersion: v2
name: election-agent
description: Leader election as a service
type: application
version: 1.3.0
appVersion: 1.3.0
