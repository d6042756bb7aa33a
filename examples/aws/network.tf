# A VPC in each region. Each zone that is listed or has instances gets a private subnet, and a NAT gateway
# of its own, by which instances reach apt and the APIs of AWS. From x.x.8.0 on, the VPC is free for clients.

locals {
  places = merge(flatten([
    for region, r in var.regions : [
      for zone in concat(r.zones, [for i in r.instances : i.zone]) : { "${region}/${zone}" = { region = region, zone = zone } }
    ]
  ])...)
  zone_names = {
    for key, place in local.places :
    key => try(sort(data.aws_availability_zones.all[place.region].names)[place.zone], "none")
  }
  # The first four /24 of each VPC.
  member_networks = [for r in var.regions : cidrsubnet(r.network, 6, 0)]
}

data "aws_availability_zones" "all" {
  for_each = var.regions
  region   = each.key
  filter {
    name   = "zone-type"
    values = ["availability-zone"]
  }
}

resource "aws_vpc" "main" {
  for_each             = var.regions
  region               = each.key
  cidr_block           = each.value.network
  enable_dns_hostnames = true # the private zone needs it
  tags                 = { Name = local.name }
}

resource "aws_subnet" "private" {
  for_each          = local.places
  region            = each.value.region
  vpc_id            = aws_vpc.main[each.value.region].id
  availability_zone = local.zone_names[each.key]
  cidr_block        = cidrsubnet(var.regions[each.value.region].network, 8, each.value.zone)
  tags              = { Name = "${local.name}-members-${each.value.zone}" }
  lifecycle {
    ignore_changes = [availability_zone] # the list of zones can change
    # The provider replaces an NLB that loses a subnet. Keep the zone in the region's list of zones.
    prevent_destroy = true
    precondition {
      condition     = local.zone_names[each.key] != "none"
      error_message = <<-EOT
        ${each.value.region} has no zone ${each.value.zone}. In var.regions, these are counted from 0:
        ${join(", ", sort(data.aws_availability_zones.all[each.value.region].names))}
      EOT
    }
  }
}

resource "aws_subnet" "public" {
  for_each          = local.places
  region            = each.value.region
  vpc_id            = aws_vpc.main[each.value.region].id
  availability_zone = aws_subnet.private[each.key].availability_zone
  cidr_block        = cidrsubnet(var.regions[each.value.region].network, 8, 4 + each.value.zone)
  tags              = { Name = "${local.name}-nat-${each.value.zone}" }
}

resource "aws_internet_gateway" "main" {
  for_each = var.regions
  region   = each.key
  vpc_id   = aws_vpc.main[each.key].id
}

resource "aws_route_table" "public" {
  for_each = var.regions
  region   = each.key
  vpc_id   = aws_vpc.main[each.key].id
  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.main[each.key].id
  }
}

resource "aws_route_table_association" "public" {
  for_each       = local.places
  region         = each.value.region
  subnet_id      = aws_subnet.public[each.key].id
  route_table_id = aws_route_table.public[each.value.region].id
}

resource "aws_eip" "nat" {
  for_each = local.places
  region   = each.value.region
  domain   = "vpc"
}

resource "aws_nat_gateway" "main" {
  for_each      = local.places
  region        = each.value.region
  subnet_id     = aws_subnet.public[each.key].id
  allocation_id = aws_eip.nat[each.key].id
  depends_on    = [aws_route_table_association.public]
}

resource "aws_route_table" "private" {
  for_each = local.places
  region   = each.value.region
  vpc_id   = aws_vpc.main[each.value.region].id
}

resource "aws_route" "nat" {
  for_each               = local.places
  region                 = each.value.region
  route_table_id         = aws_route_table.private[each.key].id
  destination_cidr_block = "0.0.0.0/0"
  nat_gateway_id         = aws_nat_gateway.main[each.key].id
}

resource "aws_route_table_association" "private" {
  for_each       = local.places
  region         = each.value.region
  subnet_id      = aws_subnet.private[each.key].id
  route_table_id = aws_route_table.private[each.key].id
}

# Buckets of the same region are reached without the NAT gateway and its fees.
resource "aws_vpc_endpoint" "s3" {
  for_each        = var.regions
  region          = each.key
  vpc_id          = aws_vpc.main[each.key].id
  service_name    = "com.amazonaws.${each.key}.s3"
  route_table_ids = [for key, place in local.places : aws_route_table.private[key].id if place.region == each.key]
}
