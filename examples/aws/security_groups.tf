# The ports are those of the inventory. Members reach all of them, and cluster.networks those with clients. Sources are
# networks, since a rule cannot name a security group of another region. SSH needs no port: it comes through Session Manager.

locals {
  security_groups = merge(flatten([
    for i in local.instances : [
      for group in i.groups : { "${i.region}/${group}" = { region = i.region, group = group } }
    ]
  ])...)
}

resource "aws_security_group" "group" {
  for_each = local.security_groups
  region   = each.value.region
  name     = "${local.name}-${each.value.group}"
  vpc_id   = aws_vpc.main[each.value.region].id
  dynamic "ingress" {
    for_each = try(local.needs.groups[each.key].ports, [])
    content {
      protocol    = ingress.value.protocol
      from_port   = ingress.value.port
      to_port     = ingress.value.port
      cidr_blocks = ingress.value.clients ? local.cluster.networks : local.member_networks
    }
  }
  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
  depends_on = [terraform_data.needs]
}

# The balancers see only the NLB's address, so it is this group that keeps other networks out.
resource "aws_security_group" "nlb" {
  for_each = local.nlb_regions
  region   = each.key
  name     = "${local.name}-nlb"
  vpc_id   = aws_vpc.main[each.key].id
  dynamic "ingress" {
    for_each = [for e in local.endpoints[each.key] : e.port]
    content {
      protocol    = "tcp"
      from_port   = ingress.value
      to_port     = ingress.value
      cidr_blocks = local.cluster.networks
    }
  }
  egress {
    protocol    = "tcp"
    from_port   = 0
    to_port     = 65535
    cidr_blocks = local.member_networks
  }
  depends_on = [terraform_data.needs]
}
