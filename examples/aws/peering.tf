# Each VPC is peered with each other one, since a peering carries no traffic for a third.

locals {
  pairs = merge([
    for i, from in keys(var.regions) : {
      for j, to in keys(var.regions) : "${from} ${to}" => { from = from, to = to } if i < j
    }
  ]...)
  peer_routes = merge([
    for key, place in local.places : {
      for to in keys(var.regions) : "${key} ${to}" => {
        place = key, region = place.region, to = to, pair = join(" ", sort([place.region, to]))
      } if to != place.region
    }
  ]...)
}

resource "aws_vpc_peering_connection" "main" {
  for_each    = local.pairs
  region      = each.value.from
  vpc_id      = aws_vpc.main[each.value.from].id
  peer_region = each.value.to
  peer_vpc_id = aws_vpc.main[each.value.to].id
}

resource "aws_vpc_peering_connection_accepter" "main" {
  for_each                  = local.pairs
  region                    = each.value.to
  vpc_peering_connection_id = aws_vpc_peering_connection.main[each.key].id
  auto_accept               = true
}

resource "aws_route" "peer" {
  for_each                  = local.peer_routes
  region                    = each.value.region
  route_table_id            = aws_route_table.private[each.value.place].id
  destination_cidr_block    = var.regions[each.value.to].network
  vpc_peering_connection_id = aws_vpc_peering_connection_accepter.main[each.value.pair].id
}
