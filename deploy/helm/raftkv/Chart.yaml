apiVersion: v2
name: raftkv
description: A replicated, sharded, strongly consistent key-value store
version: 1.7.0
appVersion: 1.7.0
kubeVersion: ">= 1.30.0-0" # For the sleep before a pod stops. The image has no shell to do that.
