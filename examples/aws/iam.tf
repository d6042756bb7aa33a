# The instances' role can read all secrets, so the inventory's section imds leaves it to root.
# Other users, pgBackRest among them, get the backups role.

data "aws_caller_identity" "this" {}

resource "aws_iam_role" "instance" {
  name = "${local.name}-instance"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_instance_profile" "instance" {
  name = aws_iam_role.instance.name
  role = aws_iam_role.instance.name
}

resource "aws_iam_role_policy" "instance" {
  role = aws_iam_role.instance.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect    = "Allow"
        Action    = "ec2:DescribeInstances"
        Resource  = "*" # the action takes no other
        Condition = { StringEquals = { "aws:RequestedRegion" = keys(var.regions) } }
      },
      {
        Effect = "Allow"
        Action = ["ssm:GetParameter", "ssm:GetParameters"]
        Resource = [
          for region in keys(var.regions) :
          "arn:aws:ssm:${region}:${data.aws_caller_identity.this.account_id}:parameter/pgrun/${local.name}/*"
        ]
      },
      { Effect = "Allow", Action = "s3:GetObject", Resource = "${aws_s3_bucket.boot.arn}/*" },
      # Without it, S3 answers AccessDenied for an object that is missing.
      { Effect = "Allow", Action = "s3:ListBucket", Resource = aws_s3_bucket.boot.arn },
      { Effect = "Allow", Action = "sts:AssumeRole", Resource = aws_iam_role.backups.arn },
      {
        Effect   = "Allow"
        Action   = ["logs:CreateLogStream", "logs:DescribeLogStreams", "logs:PutLogEvents"]
        Resource = "${aws_cloudwatch_log_group.pgrun.arn}:*"
      },
      # For Session Manager. The policy AmazonSSMManagedInstanceCore would open every parameter of the account.
      {
        Effect = "Allow"
        Action = [
          "ssm:UpdateInstanceInformation",
          "ssmmessages:CreateControlChannel", "ssmmessages:OpenControlChannel",
          "ssmmessages:CreateDataChannel", "ssmmessages:OpenDataChannel",
        ]
        Resource = "*"
      },
    ]
  })
}

resource "aws_iam_role" "backups" {
  name = "${local.name}-backups" # imds.user_role in the inventory
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = aws_iam_role.instance.arn } }]
  })
}

resource "aws_iam_role_policy" "backups" {
  role = aws_iam_role.backups.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = "s3:ListBucket", Resource = aws_s3_bucket.backups.arn },
      {
        Effect   = "Allow"
        Action   = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
        Resource = "${aws_s3_bucket.backups.arn}/*"
      },
    ]
  })
}
