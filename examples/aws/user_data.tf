# What `pgrun user-data` wrote, and besides that the agents of AWS and the data volume. None of it is secret.

locals {
  pgrun_part = yamldecode(file("${path.module}/user-data.yml"))

  agent_files = [
    {
      path        = "/usr/local/sbin/install-agents"
      permissions = "0755"
      content     = file("${path.module}/install-agents.sh")
    },
    {
      path        = "/etc/systemd/system/install-agents.service"
      permissions = "0644"
      content     = file("${path.module}/install-agents.service")
    },
    {
      path        = "/etc/cloudwatch-agent.json"
      permissions = "0644"
      content = jsonencode({
        agent = { region = var.bucket_region, run_as_user = "root" }
        logs = { logs_collected = { files = { collect_list = [{
          file_path       = "/var/log/pgrun.json"
          log_group_name  = aws_cloudwatch_log_group.pgrun.name
          log_stream_name = "{instance_id}"
        }] } } }
      })
    },
  ]

  # pgrun-build.service is tried until it succeeds, also after a reboot, and each try begins with the volume.
  volume_files = {
    for name, volume in aws_ebs_volume.data : name => [
      { path = "/usr/local/sbin/mount-data", permissions = "0755", content = file("${path.module}/mount-data.sh") },
      {
        path        = "/etc/systemd/system/pgrun-build.service.d/data.conf"
        permissions = "0644"
        content     = "[Service]\nExecStartPre=/usr/local/sbin/mount-data ${replace(volume.id, "-", "")}\n"
      },
    ]
  }

  cloud_config = {
    for name, i in local.instances : name => merge(local.pgrun_part, {
      hostname    = name
      write_files = concat(local.agent_files, try(local.volume_files[name], []), local.pgrun_part.write_files)
      runcmd      = concat(["systemctl enable --now --no-block install-agents.service"], local.pgrun_part.runcmd)

      # The inventory's keys have pgrun's mark, so that it removes one that is withdrawn while the instance boots.
      ssh_authorized_keys = concat(local.inventory_keys[name], var.ssh_keys)
    })
  }
  user_data = { for name, config in local.cloud_config : name => base64gzip("#cloud-config\n${yamlencode(config)}") }
}
