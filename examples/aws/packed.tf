# git ignores what `pgrun user-data` writes, so that is out of date after every pull or edit. It must not be uploaded then.

locals {
  checksums = jsondecode(try(
    file("${path.module}/inventory.tar.gz.json"), jsonencode({ archive = "", files = {}, unpacked = [] })
  ))
  outdated_files = concat(
    [for name, sum in local.checksums.files : name if try(filesha256("${path.module}/${name}"), "") != sum],
    [
      for name in fileset(path.module, "inventory/**") : name
      if !strcontains(name, "/.") && !contains(concat(keys(local.checksums.files), local.checksums.unpacked), name)
    ],
  )
  pack_again = <<-EOT
    Run this with pgrun 0.8.0 or later:
      pgrun user-data -i inventory --binary 's3://${var.boot_bucket}/pgrun-linux-{arch}' --updates s3://${var.boot_bucket}/inventory.tar.gz --archive inventory.tar.gz > user-data.yml
  EOT
}

resource "terraform_data" "packed" {
  lifecycle {
    precondition {
      condition     = length(keys(local.needs.groups)) > 0
      error_message = "inventory.tar.gz.json does not list the inventory's ports. ${local.pack_again}"
    }
    precondition {
      condition     = length(local.outdated_files) == 0
      error_message = "inventory.tar.gz differs from the checkout in ${join(", ", local.outdated_files)}. ${local.pack_again}"
    }
    precondition {
      condition = filesha256("${path.module}/inventory.tar.gz") == local.checksums.archive && alltrue([
        for f in local.pgrun_part.write_files : f.content == filebase64("${path.module}/inventory.tar.gz")
        if f.path == "/etc/pgrun/inventory.tar.gz"
      ])
      error_message = "inventory.tar.gz, inventory.tar.gz.json and user-data.yml were not written together. ${local.pack_again}"
    }
    precondition {
      condition = strcontains(
        file("${path.module}/user-data.yml"),
        "${var.architecture}) sum=${filesha256("${path.module}/pgrun-linux-${var.architecture}")}",
      )
      error_message = <<-EOT
        user-data.yml was not written for this pgrun-linux-${var.architecture}, so new instances would not boot.
        The same file must be here, and be pgrun itself or lie beside it. ${local.pack_again}
      EOT
    }
  }
}
