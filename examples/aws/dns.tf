# The names in pki.names of the inventory, so that clients can use sslmode=verify-full.

resource "aws_route53_zone" "main" {
  name = "${local.name}.internal"
  dynamic "vpc" {
    for_each = aws_vpc.main
    content {
      vpc_id     = vpc.value.id
      vpc_region = vpc.key
    }
  }
}

resource "aws_route53_record" "region" {
  for_each = local.nlb_regions
  zone_id  = aws_route53_zone.main.zone_id
  name     = "${each.key}.${local.name}.internal"
  type     = "A"
  alias {
    name                   = aws_lb.main[each.key].dns_name
    zone_id                = aws_lb.main[each.key].zone_id
    evaluate_target_health = false
  }
}

# The nearest NLB that has a healthy balancer. With a standby cluster, that might be one that takes no writes.
resource "aws_route53_record" "nearest" {
  for_each       = toset([for region in local.nlb_regions : region if local.stretched])
  zone_id        = aws_route53_zone.main.zone_id
  name           = "db.${local.name}.internal"
  type           = "A"
  set_identifier = each.key
  latency_routing_policy {
    region = each.key
  }
  alias {
    name                   = aws_lb.main[each.key].dns_name
    zone_id                = aws_lb.main[each.key].zone_id
    evaluate_target_health = true
  }
}
