# The ports are those of `pgrun inventory -i inventory --ports`. Sources are networks, since a rule cannot
# name a security group of another region. SSH needs no port: it comes through Session Manager.

locals {
  # Members reach all of them, and cluster.networks those with clients.
  ports = [
    { port = 2379, on = "etcd", clients = false },     # etcd for its clients
    { port = 2380, on = "etcd", clients = false },     # etcd for its members
    { port = 5000, on = "balancers", clients = true }, # HAProxy for writes
    { port = 5001, on = "balancers", clients = true }, # HAProxy for replicas
    { port = 5002, on = "balancers", clients = true }, # HAProxy for synchronous replicas
    { port = 5003, on = "balancers", clients = true }, # HAProxy for asynchronous replicas
    { port = 5432, on = "postgres", clients = true },  # PostgreSQL
    { port = 6432, on = "balancers", clients = true }, # PgBouncer
    { port = 7000, on = "balancers", clients = true }, # HAProxy's statistics
    { port = 8008, on = "postgres", clients = false }, # Patroni's REST API
    { port = 8432, on = "postgres", clients = false }, # pgBackRest
  ]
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
    for_each = [for p in local.ports : p if p.on == each.value.group]
    content {
      protocol    = "tcp"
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
}

# The balancers see only the NLB's address, so it is this group that keeps other networks out.
resource "aws_security_group" "nlb" {
  for_each = local.nlb_regions
  region   = each.key
  name     = "${local.name}-nlb"
  vpc_id   = aws_vpc.main[each.key].id
  dynamic "ingress" {
    for_each = local.nlb_ports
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
}
