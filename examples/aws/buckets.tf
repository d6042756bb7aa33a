# New buckets are private and encrypted by default.

# Another pgbackrest.s3.bucket would delete this one, so the plan fails. pgrun's docs/aws.md says how to keep both.
resource "aws_s3_bucket" "backups" {
  bucket = local.backup_bucket
  lifecycle {
    prevent_destroy = true
  }
  depends_on = [terraform_data.needs]
}

# The backups role cannot delete versions, so what a superuser deletes stays for two weeks.
resource "aws_s3_bucket_versioning" "backups" {
  bucket = aws_s3_bucket.backups.id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "backups" {
  bucket = aws_s3_bucket_versioning.backups.bucket
  rule {
    id     = "forget-what-was-deleted"
    status = "Enabled"
    filter {}
    noncurrent_version_expiration {
      noncurrent_days = 14
    }
    expiration {
      expired_object_delete_marker = true
    }
    abort_incomplete_multipart_upload {
      days_after_initiation = 2
    }
  }
}

# Whoever can write to this bucket is root on all instances, which follow its inventory.
resource "aws_s3_bucket" "boot" {
  bucket = var.boot_bucket
}

resource "aws_s3_object" "boot" {
  for_each    = toset(["pgrun-linux-${var.architecture}", "inventory.tar.gz"])
  bucket      = aws_s3_bucket.boot.id
  key         = each.key
  source      = "${path.module}/${each.key}"
  source_hash = filesha256("${path.module}/${each.key}")
  depends_on  = [terraform_data.agreement, terraform_data.needs, terraform_data.same_cluster]
}
