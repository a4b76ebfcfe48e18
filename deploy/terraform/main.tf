# Installs the Helm chart with OpenTofu or Terraform. See docs/operating/kubernetes.md#opentofu-and-terraform.
terraform {
  required_version = ">= 1.6"
  required_providers {
    # Earlier versions fail when a local chart's version changes.
    helm = { source = "hashicorp/helm", version = ">= 3.1.1, < 4" }
  }
}

locals {
  # From an absolute source, path.module is a link to this folder, so only the link "chart" leads to the chart.
  # That link cannot serve all sources, because unpacked archives and clones on Windows may lack it.
  chart = fileexists("${path.module}/../helm/raftkv/Chart.yaml") ? "${path.module}/../helm/raftkv" : "${path.module}/chart"
}

resource "helm_release" "raftkv" {
  name             = var.name
  namespace        = var.namespace
  create_namespace = true
  chart            = local.chart
  timeout          = var.timeout_seconds

  values = [
    yamlencode(var.values),
    yamlencode({
      fullnameOverride = var.name
      image            = var.image
      replicas         = var.nodes
      storage          = { size = var.storage, className = var.storage_class }
      resources        = { requests = { memory = var.memory }, limits = { memory = var.memory } }
      tls              = { source = var.tls }
      backup           = { enabled = var.backup != null }
    }),
    var.backup == null ? "" : yamlencode({
      backup = {
        s3        = var.backup.s3
        s3Secret  = var.backup.s3_secret
        claim     = var.backup.claim
        keySecret = var.backup.key_secret
        keep      = var.backup.keep
      }
    }),
  ]
}
