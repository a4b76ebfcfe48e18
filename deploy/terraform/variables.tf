variable "name" {
  description = "The name of the release and its service. Another name makes a new, empty cluster."
  type        = string
  default     = "raftkv"
}

variable "namespace" {
  description = "The namespace, which is created if it is missing. Another namespace makes a new, empty cluster."
  type        = string
  default     = "kv"
}

variable "image" {
  description = "The image that you have pushed to your registry. The tag defaults to the chart's version."
  type        = object({ repository = string, tag = optional(string, "") })
}

variable "nodes" {
  description = "The number of nodes. Lowering it drains the surplus nodes first."
  type        = number
  default     = 3

  validation {
    condition     = var.nodes >= 3 && floor(var.nodes) == var.nodes
    error_message = "nodes must be a whole number of at least 3, but is ${var.nodes}."
  }
}

variable "storage" {
  description = "The size of each node's volume. Kubernetes does not allow changing it after installation."
  type        = string
  default     = "20Gi"

  validation {
    condition     = can(regex("^[0-9]+([.][0-9]+)?(k|Ki|[MGTP]i?)$", var.storage))
    error_message = "storage must be a size with a unit, such as 20Gi, but is ${var.storage}."
  }
}

variable "storage_class" {
  description = "The storage class of the volumes, if not the default. It cannot change after installation either."
  type        = string
  default     = ""
}

variable "memory" {
  description = "Each node's memory request and limit. A node needs 1Gi to handle the largest allowed request."
  type        = string
  default     = "1Gi"

  validation {
    condition     = can(regex("^[0-9]+([.][0-9]+)?(k|Ki|[MGTP]i?)$", var.memory))
    error_message = "memory must be a size with a unit, such as 1Gi, but is ${var.memory}."
  }
}

variable "tls" {
  description = "Where certificates come from: secrets, cert-manager, or none, which also disables authentication."
  type        = string
  default     = "secrets"
}

variable "backup" {
  description = "Turns on continuous backups, to either s3 or a volume claim. The secrets and the claim must exist."
  type = object({
    s3         = optional(string, "")
    s3_secret  = optional(string, "")
    claim      = optional(string, "")
    key_secret = string
    keep       = optional(string, "7d")
  })
  default = null

  validation {
    condition     = can(regex("^(s3://.+)?$", try(var.backup.s3, "")))
    error_message = "backup.s3 must have the form s3://BUCKET/PREFIX."
  }
}

variable "values" {
  description = "Further values of the chart, such as clusterId."
  type        = any
  default     = {}

  validation {
    condition = !anytrue([
      can(var.values.fullnameOverride), can(var.values.replicas), can(var.values.storage), can(var.values.tls.source),
      can(var.values.image.repository), can(var.values.image.tag),
      anytrue([for name in ["enabled", "s3", "s3Secret", "claim", "keySecret", "keep"] : can(var.values.backup[name])]),
      can(var.values.resources.limits.memory), can(var.values.resources.requests.memory),
    ])
    error_message = "values must not set what the variables name, nodes, storage, storage_class, tls, image, backup and memory set."
  }
}

variable "timeout_seconds" {
  description = "How long a change may take, including the drain of surplus nodes."
  type        = number
  default     = 3600
}
