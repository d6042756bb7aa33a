output "database" {
  description = "For clients in the VPCs, with the password in secrets/app. both.crt is ca.crt and standby.crt."
  value = (
    local.stretched
    ? "postgresql://app@db.${local.name}.internal:6432/app?sslmode=verify-full&sslrootcert=ca.crt"
    : join("", [
      "postgresql://app@", join(",", [for region in local.nlb_regions : "${region}.${local.name}.internal:6432"]),
      "/app?target_session_attrs=read-write&sslmode=verify-full&sslrootcert=both.crt",
    ])
  )
}

output "instances" {
  value = { for name, i in aws_instance.member : name => "${i.id} in ${i.availability_zone}" }
}

output "route_tables" {
  description = "For subnets of clients: they lead to the other regions."
  value       = { for place, table in aws_route_table.private : place => table.id }
}

output "alarm_topic" {
  value = aws_sns_topic.alarms.arn
}

output "workflow_roles" {
  value = { for name, role in aws_iam_role.workflow : name => role.arn }
}
