# An internal NLB in each region that has balancers. HAProxy finds the leader, so a failover
# does not wait for these health checks.

locals {
  balancers   = { for name, i in local.instances : name => i if contains(i.groups, "balancers") }
  nlb_regions = toset([for i in local.balancers : i.region])
  endpoints   = { for region in local.nlb_regions : region => try(local.needs.groups["${region}/balancers"].endpoints, []) }
  listeners = merge([
    for region in local.nlb_regions : {
      for e in local.endpoints[region] : "${region}:${e.port}" => { region = region, port = e.port, pooled = e.pooled }
    }
  ]...)
  targets = merge([
    for name, i in local.balancers : {
      for e in local.endpoints[i.region] : "${name}:${e.port}" => { name = name, region = i.region, port = e.port }
    }
  ]...)
}

resource "aws_lb" "main" {
  for_each           = local.nlb_regions
  region             = each.key
  load_balancer_type = "network"
  internal           = true
  subnets            = [for key, place in local.places : aws_subnet.private[key].id if place.region == each.key]
  security_groups    = [aws_security_group.nlb[each.key].id]
  tags               = { Name = local.name }

  enable_cross_zone_load_balancing = true # not every zone has a balancer
}

resource "aws_lb_target_group" "main" {
  for_each = local.listeners
  region   = each.value.region
  vpc_id   = aws_vpc.main[each.value.region].id
  protocol = "TCP"
  port     = each.value.port
  # With the client's address, a balancer could not reach itself through the NLB, and connections
  # of one client by two zones could collide.
  preserve_client_ip     = false
  deregistration_delay   = 30
  connection_termination = true
  # A cancel request is a new connection, and only the PgBouncer that has the session can serve it.
  stickiness {
    type    = "source_ip"
    enabled = each.value.pooled
  }
  health_check {
    protocol            = "TCP"
    interval            = 5
    timeout             = 4
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
  depends_on = [terraform_data.needs]
}

resource "aws_lb_target_group_attachment" "main" {
  for_each         = local.targets
  region           = each.value.region
  target_group_arn = aws_lb_target_group.main["${each.value.region}:${each.value.port}"].arn
  target_id        = aws_instance.member[each.value.name].id
}

resource "aws_lb_listener" "main" {
  for_each                 = local.listeners
  region                   = each.value.region
  load_balancer_arn        = aws_lb.main[each.value.region].arn
  protocol                 = "TCP"
  port                     = each.value.port
  tcp_idle_timeout_seconds = 6000 # the most; the default ends a silent connection after 350
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.main[each.key].arn
  }
}
