#!/bin/sh
# Debian's image has neither the agent of Session Manager nor that of CloudWatch.
set -eu
arch=$(dpkg --print-architecture)
cd "$(mktemp -d)"
trap 'rm -r "$PWD"' EXIT
curl --fail --silent --show-error --retry 5 --max-time 300 --remote-name-all \
	"https://s3.amazonaws.com/ec2-downloads-windows/SSMAgent/latest/debian_$arch/amazon-ssm-agent.deb" \
	"https://amazoncloudwatch-agent.s3.amazonaws.com/ubuntu/$arch/latest/amazon-cloudwatch-agent.deb"
apt-get install --yes -o DPkg::Lock::Timeout=600 ./*.deb
systemctl enable --now amazon-ssm-agent
/opt/aws/amazon-cloudwatch-agent/bin/amazon-cloudwatch-agent-ctl \
	-a fetch-config -m ec2 -s -c file:/etc/cloudwatch-agent.json
systemctl disable install-agents.service
