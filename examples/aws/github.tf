# The roles of .github/workflows/tofu.yml, if var.github_repository is set.

locals {
  workflow_subjects = {
    for role, subject in { plan = "pull_request", apply = "ref:refs/heads/main" } :
    role => "repo:${var.github_repository}:${subject}" if var.github_repository != null
  }
}

# An account can have only one for GitHub: import it if it exists.
resource "aws_iam_openid_connect_provider" "github" {
  count          = var.github_repository == null ? 0 : 1
  url            = "https://token.actions.githubusercontent.com"
  client_id_list = ["sts.amazonaws.com"]
}

resource "aws_iam_role" "workflow" {
  for_each = local.workflow_subjects
  name     = "${local.name}-${each.key}"
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Action    = "sts:AssumeRoleWithWebIdentity"
      Principal = { Federated = aws_iam_openid_connect_provider.github[0].arn }
      Condition = { StringEquals = {
        "token.actions.githubusercontent.com:aud" = "sts.amazonaws.com"
        "token.actions.githubusercontent.com:sub" = each.value
      } }
    }]
  })
}

# A pull request runs code that nobody has reviewed. ReadOnlyAccess would give it the secrets and the backups.
resource "aws_iam_role_policy" "plan" {
  count = var.github_repository == null ? 0 : 1
  role  = aws_iam_role.workflow["plan"].name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect = "Allow"
        Action = [
          "cloudwatch:DescribeAlarms", "cloudwatch:ListTagsForResource", "ec2:Describe*",
          "elasticloadbalancing:Describe*", "iam:Get*", "iam:List*", "logs:Describe*", "logs:ListTags*",
          "route53:Get*", "route53:List*", "sns:Get*", "sns:List*",
        ]
        Resource = "*"
      },
      {
        Effect = "Allow"
        Action = ["s3:Get*", "s3:List*"]
        Resource = [
          aws_s3_bucket.backups.arn, aws_s3_bucket.boot.arn, "${aws_s3_bucket.boot.arn}/*",
          "arn:aws:s3:::${var.state_bucket}", "arn:aws:s3:::${var.state_bucket}/*",
        ]
      },
    ]
  })
}

# A role that may write IAM roles can get any right, so a shorter list would only look safer.
resource "aws_iam_role_policy_attachment" "apply" {
  count      = var.github_repository == null ? 0 : 1
  role       = aws_iam_role.workflow["apply"].name
  policy_arn = "arn:aws:iam::aws:policy/AdministratorAccess"
}
