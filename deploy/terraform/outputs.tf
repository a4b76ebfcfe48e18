locals {
  scheme = var.tls == "none" ? "http" : "https"
  domain = "${helm_release.raftkv.namespace}.svc.${try(var.values.clusterDomain, "cluster.local")}"
}

# These URLs resolve only inside Kubernetes. A new node's name may take 30 seconds to resolve.
output "endpoint" {
  description = "The URL of the service, which leads to the nodes that are ready."
  value       = "${local.scheme}://${var.name}.${local.domain}:2379"
}

output "node_endpoints" {
  description = "The URL of each node, for clients that choose among nodes themselves."
  value       = [for node in range(var.nodes) : "${local.scheme}://${var.name}-${node}.${var.name}-nodes.${local.domain}:2379"]
}
