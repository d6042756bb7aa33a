# `pgrun init` writes those up to state_bucket into cluster.auto.tfvars.

variable "regions" {
  description = "Each region's VPC (a /16) and its instances by name. Zones are counted from 0 to 3."
  type = map(object({
    network = string
    zones   = optional(list(number), []) # these keep their subnets, also without an instance
    instances = map(object({
      zone   = number
      groups = list(string)
      type   = optional(string)
    }))
  }))
  validation {
    condition = alltrue(flatten([
      for r in var.regions : [for zone in concat(r.zones, [for i in r.instances : i.zone]) : contains([0, 1, 2, 3], zone)]
    ]))
    error_message = "A zone is 0, 1, 2 or 3."
  }
}

variable "standby_region" {
  description = "The region whose instances are a standby cluster. Without it, all regions have one cluster."
  type        = string
  default     = null
}

variable "bucket_region" {
  description = "The region of the buckets, the log group and the alarms."
  type        = string
}

variable "boot_bucket" {
  description = "The bucket that `pgrun user-data` names for the binary and the inventory."
  type        = string
}

variable "state_bucket" {
  description = "The bucket for OpenTofu's state. It must exist before `tofu init`."
  type        = string
}

variable "architecture" {
  description = "amd64 or arm64. The types of the instances must have it, and be built on Nitro."
  type        = string
  default     = "amd64"
}

variable "postgres_type" {
  description = "The type of instances in the group postgres that name none."
  type        = string
  default     = "m7i.large"
}

variable "other_type" {
  description = "The type of balancers and witnesses that name none."
  type        = string
  default     = "c7i.large"
}

variable "resize_all_at_once" {
  description = "Lets one apply change the type of several instances of a group, which stops them together. Give it with -var."
  type        = bool
  default     = false
}

variable "data_gib" {
  description = "The size of each data volume. It can only grow."
  type        = number
  default     = 100
}

variable "ssh_keys" {
  description = "Use os.ssh_keys in the inventory instead. Running instances do not follow this list, so it cannot change."
  type        = list(string)
  default     = []
}

variable "backup_bucket" {
  description = "The backup bucket, only for an inventory whose pgbackrest.s3 names none in Amazon S3."
  type        = string
  default     = null
}

variable "alarm_email" {
  description = "Who hears of the alarms, after confirming AWS's mail. Or subscribe to the output alarm_topic."
  type        = string
  default     = null
}

variable "github_repository" {
  description = "The repository whose workflow may plan and apply: OWNER@ID/NAME@ID, or OWNER/NAME if it was made before 15 July 2026."
  type        = string
  default     = null
}
