# Plans that would take the cluster down fail here. The upload of the inventory must not depend on the data sources,
# so that it works while a region is lost.

# The name at the first apply.
resource "terraform_data" "identity" {
  input = { name = local.name }
  lifecycle {
    ignore_changes = [input]
  }
}

resource "terraform_data" "same_cluster" {
  lifecycle {
    precondition {
      condition     = terraform_data.identity.output.name == local.name
      error_message = <<-EOT
        cluster.name has changed, which would replace the DNS zone, the IAM roles and the log. A cluster cannot be renamed.
        Put back the name that `tofu state show terraform_data.identity` prints. For another name, build a second cluster
        in a new directory, and import the data.
      EOT
    }
  }
}

data "aws_instances" "of_group" {
  for_each = merge([
    for region in keys(var.regions) : {
      for group in local.role_groups : "${region}/${group}" => { region = region, group = group }
    }
  ]...)
  region               = each.value.region
  instance_tags        = { "pgrun:cluster" = local.name }
  instance_state_names = local.live_states
  filter {
    name   = "tag:pgrun:groups"
    values = ["*${each.value.group}*"]
  }
}

# The running instance that a planned one already is, and that the plan neither replaces nor stops.
data "aws_instances" "kept" {
  for_each             = local.instances
  region               = each.value.region
  instance_tags        = { Name = each.key, "pgrun:cluster" = local.name }
  instance_state_names = local.live_states
  filter {
    name   = "availability-zone"
    values = [local.zone_names[each.value.place]]
  }
  dynamic "filter" {
    for_each = var.resize_all_at_once ? [] : [each.value.type]
    content {
      name   = "instance-type"
      values = [filter.value]
    }
  }
}

data "aws_instances" "of_other_architecture" {
  for_each             = local.instances
  region               = each.value.region
  instance_tags        = { Name = each.key, "pgrun:cluster" = local.name }
  instance_state_names = local.live_states
  filter {
    name   = "architecture"
    values = [var.architecture == "amd64" ? "arm64" : "x86_64"]
  }
}

data "aws_ec2_instance_type" "planned" {
  for_each      = local.instances
  region        = each.value.region
  instance_type = each.value.type
}

data "aws_subnets" "of_unlisted_zone" {
  for_each = merge([
    for region in keys(var.regions) : {
      for zone in [0, 1, 2, 3] : "zone ${zone} of ${region}" => { region = region, zone = zone }
      if !contains(keys(local.places), "${region}/${zone}")
    }
  ]...)
  region = each.value.region
  tags   = { Name = "${local.name}-members-${each.value.zone}", "pgrun:cluster" = local.name }
}

data "aws_ebs_volumes" "existing" {
  for_each = { for name, i in local.instances : name => i if i.database }
  region   = each.value.region
  tags     = { Name = "${local.name}-${each.key}", "pgrun:cluster" = local.name }
}

data "aws_ebs_volume" "existing" {
  for_each = { for name, found in data.aws_ebs_volumes.existing : name => found.ids[0] if length(found.ids) == 1 }
  region   = local.instances[each.key].region
  filter {
    name   = "volume-id"
    values = [each.value]
  }
}

locals {
  live_states = ["pending", "running", "stopping", "stopped"]
  # By group, the instances that the plan stops, terminates or takes out of it. strcontains matches as the filter does.
  taken = {
    for group in local.role_groups : group => [
      for id in flatten([for region in keys(var.regions) : data.aws_instances.of_group["${region}/${group}"].ids]) : id
      if !contains(flatten([
        for name, i in local.instances : data.aws_instances.kept[name].ids if strcontains(join(",", i.groups), group)
      ]), id)
    ]
  }
  outages   = [for group, ids in local.taken : "${join(", ", ids)} of the group ${group}" if length(ids) > 1]
  shrinking = [for name, found in data.aws_ebs_volume.existing : "${name} (${found.size} GiB)" if found.size > var.data_gib]
  of_other_architecture = [
    for name, found in data.aws_ec2_instance_type.planned : "${name} (${local.instances[name].type})"
    if !contains(found.supported_architectures, replace(var.architecture, "amd64", "x86_64"))
  ]
  dropped_zones = [for zone, found in data.aws_subnets.of_unlisted_zone : zone if length(found.ids) > 0]
}

resource "terraform_data" "no_outage" {
  lifecycle {
    precondition {
      condition     = length(local.outages) == 0
      error_message = <<-EOT
        This would stop or remove ${join(" and ", local.outages)} at the same time. `tofu output instances` has their names.
        Change the type, zone, name or groups of one instance in var.regions, apply, and wait until `pgrun status` is healthy.
        Then take the next. To accept the outage of a change of type, add -var resize_all_at_once=true.
      EOT
    }
    precondition {
      condition     = length(local.shrinking) == 0
      error_message = "A volume cannot shrink, and that of ${join(", ", local.shrinking)} is larger than var.data_gib. Raise it again."
    }
    precondition {
      condition     = length(local.of_other_architecture) == 0
      error_message = <<-EOT
        The type of ${join(", ", local.of_other_architecture)} cannot run an image for ${var.architecture}.
        An existing instance would be terminated, and its successor would not start. Choose a type for ${var.architecture}.
      EOT
    }
    precondition {
      condition     = alltrue([for found in data.aws_instances.of_other_architecture : length(found.ids) == 0])
      error_message = <<-EOT
        var.architecture has changed, which would terminate all instances, and etcd's data with them. Put it back.
        For another architecture, build a second cluster in a new directory, and import the data.
      EOT
    }
    precondition {
      condition     = length(local.dropped_zones) == 0
      error_message = <<-EOT
        This would delete the subnets of ${join(", ", local.dropped_zones)}, and so replace the load balancer.
        List all zones that the region has ever used beside its network in var.regions, such as: zones = [0, 1, 2]
      EOT
    }
  }
}
