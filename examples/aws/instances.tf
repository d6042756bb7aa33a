data "aws_ami" "debian" {
  for_each    = var.regions
  region      = each.key
  owners      = ["136693071363"] # Debian
  most_recent = true
  filter {
    name   = "name"
    values = ["debian-13-${var.architecture}-*"]
  }
}

# Never add create_before_destroy: a successor may start only when the old instance is terminated.
resource "aws_instance" "member" {
  for_each               = local.instances
  region                 = each.value.region
  ami                    = data.aws_ami.debian[each.value.region].id
  instance_type          = each.value.type
  subnet_id              = aws_subnet.private[each.value.place].id
  vpc_security_group_ids = [for g in each.value.groups : aws_security_group.group["${each.value.region}/${g}"].id]
  iam_instance_profile   = aws_iam_instance_profile.instance.name
  user_data_base64       = local.user_data[each.key]
  tags                   = { Name = each.key, "pgrun:groups" = join(",", each.value.groups) }

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }
  root_block_device {
    volume_type = "gp3"
    volume_size = 20
    encrypted   = true
  }
  lifecycle {
    # Either would stop or replace all instances at once. A successor gets the new ones.
    ignore_changes = [ami, user_data_base64]
    precondition {
      condition     = length(local.user_data[each.key]) / 4 * 3 <= 16384
      error_message = "The user data, with what user_data.tf adds, is over the 16 KB that EC2 takes."
    }
  }
  depends_on = [
    terraform_data.agreement, aws_iam_role_policy.instance, aws_iam_role_policy.backups, aws_s3_object.boot,
    aws_route.nat, aws_route.peer, aws_route_table_association.private, aws_vpc_endpoint.s3, terraform_data.no_outage,
  ]
}
