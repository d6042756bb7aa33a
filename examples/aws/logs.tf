# /var/log/pgrun.json of all instances, and alarms for a failed boot, a timer that keeps failing, a fault and silence.

resource "aws_cloudwatch_log_group" "pgrun" {
  name              = "/pgrun/${local.name}"
  retention_in_days = 30
}

resource "aws_cloudwatch_log_metric_filter" "failed_boot" {
  name           = "failed-boot"
  log_group_name = aws_cloudwatch_log_group.pgrun.name
  pattern        = "{ $.event = \"boot\" && $.ok IS FALSE }"
  metric_transformation {
    namespace = "pgrun/${local.name}"
    name      = "FailedBoots"
    value     = "1"
  }
}

resource "aws_cloudwatch_metric_alarm" "failed_boot" {
  alarm_name          = "${local.name}-failed-boot"
  alarm_description   = "An instance failed to configure itself. The log group /pgrun/${local.name} says why."
  namespace           = aws_cloudwatch_log_metric_filter.failed_boot.metric_transformation[0].namespace
  metric_name         = aws_cloudwatch_log_metric_filter.failed_boot.metric_transformation[0].name
  statistic           = "Sum"
  period              = 300
  evaluation_periods  = 1
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  treat_missing_data  = "notBreaching"
  alarm_actions       = [aws_sns_topic.alarms.arn]
}

resource "aws_cloudwatch_log_metric_filter" "failed_converge" {
  name           = "failed-converge"
  log_group_name = aws_cloudwatch_log_group.pgrun.name
  pattern        = "{ $.event = \"converge\" && $.ok IS FALSE }"
  metric_transformation {
    namespace = "pgrun/${local.name}"
    name      = "FailedConverges"
    value     = "1"
  }
}

# Runs also fail for some minutes while an instance is replaced, so one period is not enough.
resource "aws_cloudwatch_metric_alarm" "failed_converge" {
  alarm_name          = "${local.name}-failed-converge"
  alarm_description   = "The timer of an instance keeps failing. The log group /pgrun/${local.name} says why."
  namespace           = aws_cloudwatch_log_metric_filter.failed_converge.metric_transformation[0].namespace
  metric_name         = aws_cloudwatch_log_metric_filter.failed_converge.metric_transformation[0].name
  statistic           = "Sum"
  period              = 300
  evaluation_periods  = 4
  datapoints_to_alarm = 3
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  treat_missing_data  = "notBreaching"
  alarm_actions       = [aws_sns_topic.alarms.arn]
}

# Each instance's timer logs the faults of `pgrun status --local`, or that there are none, about every two minutes.
resource "aws_cloudwatch_log_metric_filter" "faults" {
  name           = "faults"
  log_group_name = aws_cloudwatch_log_group.pgrun.name
  pattern        = "{ $.event = \"health\" && $.ok IS FALSE }"
  metric_transformation {
    namespace     = "pgrun/${local.name}"
    name          = "Faults"
    value         = "1"
    default_value = "0"
  }
}

resource "aws_cloudwatch_metric_alarm" "unhealthy" {
  alarm_name          = "${local.name}-unhealthy"
  alarm_description   = "A fault lasts, or no instance reports. Run pgrun status, or see the log group /pgrun/${local.name}."
  namespace           = aws_cloudwatch_log_metric_filter.faults.metric_transformation[0].namespace
  metric_name         = aws_cloudwatch_log_metric_filter.faults.metric_transformation[0].name
  statistic           = "Sum"
  period              = 300
  evaluation_periods  = 4
  datapoints_to_alarm = 3
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  treat_missing_data  = "breaching"
  alarm_actions       = [aws_sns_topic.alarms.arn]
  ok_actions          = [aws_sns_topic.alarms.arn]
}

# Only the leader sees a broken archive, so the reports of the others must not hide its silence.
resource "aws_cloudwatch_log_metric_filter" "reports" {
  for_each       = local.instances
  name           = "reports-${each.key}"
  log_group_name = aws_cloudwatch_log_group.pgrun.name
  pattern        = "{ $.event = \"health\" && $.host = \"${each.key}\" }"
  metric_transformation {
    namespace     = "pgrun/${local.name}"
    name          = "Reports-${each.key}"
    value         = "1"
    default_value = "0"
  }
}

resource "aws_cloudwatch_metric_alarm" "silent" {
  for_each            = local.instances
  alarm_name          = "${local.name}-silent-${each.key}"
  alarm_description   = "${each.key} does not report its health. Check the instance, pgrun-converge.timer and the CloudWatch agent."
  namespace           = aws_cloudwatch_log_metric_filter.reports[each.key].metric_transformation[0].namespace
  metric_name         = aws_cloudwatch_log_metric_filter.reports[each.key].metric_transformation[0].name
  statistic           = "Sum"
  period              = 300
  evaluation_periods  = 3
  comparison_operator = "LessThanThreshold"
  threshold           = 1
  treat_missing_data  = "breaching"
  alarm_actions       = [aws_sns_topic.alarms.arn]
  ok_actions          = [aws_sns_topic.alarms.arn]
}

resource "aws_sns_topic" "alarms" {
  name = "${local.name}-alarms"
}

resource "aws_sns_topic_subscription" "email" {
  count     = var.alarm_email == null ? 0 : 1
  topic_arn = aws_sns_topic.alarms.arn
  protocol  = "email"
  endpoint  = var.alarm_email
}
