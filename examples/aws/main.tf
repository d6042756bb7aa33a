# A PostgreSQL cluster whose instances configure themselves. pgrun's docs/aws.md has the steps.
# This code has never been applied to a real account: read the plan.

terraform {
  required_version = ">= 1.10"
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
  backend "s3" {
    bucket       = var.state_bucket
    region       = var.bucket_region
    key          = "cluster.tfstate"
    encrypt      = true
    use_lockfile = true
  }
}

# Resources in other regions name theirs.
provider "aws" {
  region = var.bucket_region
  default_tags {
    tags = { "pgrun:cluster" = local.name }
  }
}

locals {
  cluster = yamldecode(file("${path.module}/inventory/group_vars/all/cluster.yml")).cluster
  source  = yamldecode(file("${path.module}/inventory/aws_ec2.yml"))
  name    = local.cluster.name

  # The instances that each cluster has, and how many the inventory expects.
  stretched = var.standby_region == null
  sides = [for side in local.stretched ? ["all"] : ["all", "standby"] : {
    expected  = yamldecode(file("${path.module}/inventory/group_vars/${side}/cluster.yml")).cluster.expected
    instances = [for i in local.instances : i if(i.region == var.standby_region) == (side == "standby")]
  }]

  # A name that is there twice is an error of this expression.
  instances = {
    for instance in flatten([
      for region, r in var.regions : [
        for name, i in r.instances : merge(i, {
          name = name, region = region, place = "${region}/${i.zone}", database = contains(i.groups, "postgres")
          type = coalesce(i.type, contains(i.groups, "postgres") ? var.postgres_type : var.other_type)
        })
      ]
    ]) : instance.name => instance
  }
}

# Instances wait for the hosts that the inventory expects. If those never come, nothing is built.
resource "terraform_data" "agreement" {
  lifecycle {
    precondition {
      condition = alltrue(flatten([
        for side in local.sides : [
          for group, expected in side.expected :
          expected == length([for i in side.instances : i if contains(i.groups, group)])
        ]
      ]))
      error_message = "The instances in var.regions are not as many as cluster.expected in the inventory says."
    }
    precondition {
      condition = try(local.source.groups.standby, "") == (
        local.stretched ? "" : "placement.region == '${var.standby_region}'"
      )
      error_message = "var.standby_region and the group standby in inventory/aws_ec2.yml must name the same region."
    }
    precondition {
      condition     = toset(local.source.regions) == toset(keys(var.regions))
      error_message = "var.regions and inventory/aws_ec2.yml must name the same regions."
    }
    precondition {
      condition     = local.source.filters["tag:pgrun:cluster"] == local.name
      error_message = "The filter tag:pgrun:cluster in inventory/aws_ec2.yml must be cluster.name."
    }
    precondition {
      condition     = alltrue([for r in var.regions : contains(local.cluster.networks, r.network)])
      error_message = "cluster.networks in the inventory must list the network of each region."
    }
  }
}
