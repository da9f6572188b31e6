apiVersion: v2
name: election-agent
description: Leader election as a service
type: application
version: 0.9.1
appVersion: 0.9.1
