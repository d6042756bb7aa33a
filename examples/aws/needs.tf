# Ports, the backup bucket and SSH keys are written in the inventory. `pgrun user-data` derives what follows from them.

locals {
  needs = try(local.checksums.needs, { groups = {}, buckets = [], unplaced_ports = [] })

  named_buckets = distinct([for b in local.needs.buckets : b.name])
  backup_bucket = try(local.named_buckets[0], var.backup_bucket)

  inventory_keys = {
    for name, i in local.instances :
    name => distinct(flatten([for g in i.groups : try(local.needs.groups["${i.region}/${g}"].ssh_keys, [])]))
  }
  # A region that the inventory lacks has its own error.
  keyless = [
    for name, lines in local.inventory_keys : name
    if length(lines) == 0 && contains(local.source.regions, local.instances[name].region)
  ]

  role_groups = ["etcd", "postgres", "balancers", "poolers", "backup", "monitor"]
  unexpected_groups = distinct([
    for key, g in local.security_groups : g.group
    if contains(local.role_groups, g.group) && contains(local.source.regions, g.region) && !contains(keys(local.needs.groups), key)
  ])

  # A running cluster refuses to move these, so its security groups must not move either.
  fixed_ports = merge([
    for place, group in local.needs.groups : {
      for p in group.ports : "${p.key} in ${place}" => p.port
      if contains(["etcd.client_port", "etcd.peer_port", "patroni.rest_port", "postgres.port"], p.key)
    }
  ]...)
  moved_ports = [
    for key, port in local.fixed_ports : key if try(terraform_data.first_apply.output.ports[key], port) != port
  ]
}

resource "terraform_data" "first_apply" {
  input = { ports = local.fixed_ports, ssh_keys = var.ssh_keys }
  lifecycle {
    ignore_changes = [input]
  }
  depends_on = [terraform_data.packed]
}

resource "terraform_data" "needs" {
  lifecycle {
    precondition {
      condition     = length(local.unexpected_groups) == 0
      error_message = <<-EOT
        The ports of the group ${join(", ", local.unexpected_groups)} are unknown.
        Add the number of its instances to cluster.expected in the inventory, and run `pgrun user-data` again.
      EOT
    }
    precondition {
      condition     = length(local.needs.unplaced_ports) == 0
      error_message = <<-EOT
        No security group would open ${join(", ", local.needs.unplaced_ports)}, which is set for a host or for another group.
        Set it in inventory/group_vars/all.
      EOT
    }
    precondition {
      condition     = length(local.moved_ports) == 0
      error_message = <<-EOT
        ${join(", ", local.moved_ports)} has changed. A running cluster keeps that port, and would be cut off from it.
        Put back the number that `tofu state show terraform_data.first_apply` prints. If the cluster was never built, run
        `tofu state rm terraform_data.first_apply`.
      EOT
    }
    precondition {
      condition = local.backup_bucket != null && length(local.named_buckets) <= 1 && alltrue([
        for b in local.needs.buckets : contains(["", var.bucket_region], b.region)
      ])
      error_message = "This code makes one backup bucket, in ${var.bucket_region}. Name it in pgbackrest.s3 for all hosts."
    }
    precondition {
      condition     = length(local.keyless) == 0 || length(var.ssh_keys) > 0
      error_message = <<-EOT
        No playbook could log in to ${join(", ", local.keyless)}.
        List public keys for the user admin in os.ssh_keys, in inventory/group_vars/all/services.yml.
      EOT
    }
    precondition {
      condition = length(var.ssh_keys) == 0 || (
        length(local.keyless) > 0 && toset(var.ssh_keys) == toset(terraform_data.first_apply.output.ssh_keys)
      )
      error_message = <<-EOT
        Running instances do not follow var.ssh_keys, so a key that you remove there would go on working.
        Move all its former keys to os.ssh_keys in the inventory, delete the variable, and apply. Then change the keys there.
      EOT
    }
  }
  depends_on = [terraform_data.packed]
}
