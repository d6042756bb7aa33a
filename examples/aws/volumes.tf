# PostgreSQL's data outlives its instance. etcd's is on the root disk, so a successor joins as a new member.

resource "aws_ebs_volume" "data" {
  for_each          = { for name, i in local.instances : name => i if i.database }
  region            = each.value.region
  availability_zone = aws_subnet.private[each.value.place].availability_zone
  type              = "gp3"
  size              = var.data_gib
  encrypted         = true
  tags              = { Name = "${local.name}-${each.key}" }
  lifecycle {
    prevent_destroy = true
  }
}

resource "aws_volume_attachment" "data" {
  for_each                       = aws_ebs_volume.data
  region                         = local.instances[each.key].region
  instance_id                    = aws_instance.member[each.key].id
  volume_id                      = each.value.id
  device_name                    = "/dev/sdf"
  stop_instance_before_detaching = true
}
