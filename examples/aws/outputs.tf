locals {
  # The pool's, or else that of the leader.
  client_ports = {
    for region, endpoints in local.endpoints : region => try(
      [for e in endpoints : e.port if e.pooled][0], [for e in endpoints : e.port if e.purpose == "writes"][0], 0
    )
  }
}

output "database" {
  description = "For clients in the VPCs, with the password in secrets/app. both.crt is ca.crt and standby.crt."
  value = (
    local.stretched
    ? "postgresql://app@db.${local.name}.internal:${try(values(local.client_ports)[0], 0)}/app?sslmode=verify-full&sslrootcert=ca.crt"
    : join("", [
      "postgresql://app@", join(",", [for region, port in local.client_ports : "${region}.${local.name}.internal:${port}"]),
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
