//go:build integration

package aws

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestCloud checks, without pgrun, that the lab's AWS behaves as the other tests assume.
func TestCloud(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "cloud", Regions: []string{awslab.Ireland, awslab.Frankfurt}})
	a.UserData = "#cloud-config\nruncmd:\n  - echo $AWS_ENDPOINT_URL >> /var/lib/postgresql/boots\n"
	a.LaunchMembers(t, a.Spec("near", awslab.Ireland, awslab.Server), a.Spec("far", awslab.Frankfurt, awslab.Server))
	near, far := a.Members["near"], a.Members["far"]
	t.Run("cloud-init", func(t *testing.T) {
		if out := harness.Exec(t, near.Host, "cloud-init", "status", "--wait", "--long"); !strings.Contains(out,
			"DataSourceNoCloud") {
			t.Error(out)
		}
		if out := harness.Exec(t, near.Host, "cat", "/var/lib/postgresql/boots"); !strings.Contains(out,
			a.AWS.Address.String()) {
			t.Errorf("the user data saw the endpoint %q", out)
		}
	})
	t.Run("metadata", func(t *testing.T) {
		if id := a.QueryMetadata(t, far, "root", "meta-data/instance-id"); id != far.ID {
			t.Errorf("%s gets the instance ID %q", far.ID, id)
		}
		if out := harness.Exec(t, far.Host, "curl", "--silent", a.Metadata()+"/latest/user-data"); out != "Unauthorized" {
			t.Errorf("without a token: %q", out)
		}
	})
	t.Run("private bucket", func(t *testing.T) {
		harness.Must(t, a.MakeBucket(t.Context(), awslab.BootBucket))
		harness.Must(t, a.Put(t.Context(), awslab.BootBucket, "key", []byte("content")))
		out := harness.Exec(t, far.Host, "sh", "-c", "curl --silent $AWS_ENDPOINT_URL/"+awslab.BootBucket+"/key")
		if !strings.Contains(out, "AccessDenied") {
			t.Errorf("without a signature: %q", out)
		}
		const signed = `curl --silent --aws-sigv4 aws:amz:eu-west-1:s3 --user "$0" $AWS_ENDPOINT_URL/` + awslab.BootBucket +
			"/key"
		for secret, want := range map[string]string{front.SecretKey: "content", "another": "SignatureDoesNotMatch"} {
			if out := harness.Exec(t, far.Host, "sh", "-c", signed, front.OperatorKey+":"+secret); !strings.Contains(out, want) {
				t.Errorf("signed with %q: %q", secret, out)
			}
		}
	})
	t.Run("latency and partition", func(t *testing.T) { checkLatencyAndPartition(t, a, near, far) })
	t.Run("replacement instance", func(t *testing.T) { checkReplacement(t, a, far) })
}

func checkLatencyAndPartition(t *testing.T, a *awslab.Account, near, far *cloud.Instance) {
	connect := func(ctx context.Context) error {
		out, err := near.Host.Exec(ctx, "python3", "-c", "import socket, sys, time; begun = time.time(); "+
			"socket.create_connection((sys.argv[1], 22), 2); print(int(1000 * (time.time() - begun)))", far.Address.String())
		if err != nil {
			return err
		}
		t.Logf("measured: a connection takes %s ms", strings.TrimSpace(out))
		if ms, _ := strconv.ParseInt(strings.TrimSpace(out), 10, 64); ms < 2*cloud.Delay.Milliseconds() {
			t.Error("that is less than twice the delay")
		}
		return nil
	}
	harness.Must(t, connect(t.Context()))
	harness.Must(t, a.CutSite(t.Context(), awslab.Frankfurt))
	if connect(t.Context()) == nil {
		t.Error("a site that is cut off still responds")
	}
	if region := a.QueryMetadata(t, far, "root", "meta-data/placement/region"); region != awslab.Frankfurt {
		t.Errorf("while it is cut off, it gets the region %q", region)
	}
	harness.Must(t, a.Heal(t.Context()))
	harness.Must(t, a.Reboot(t.Context(), far))
	harness.Eventually(t, 30*time.Second, connect)
}

// checkReplacement checks that a replacement instance gets a new address and the old volume, and that boto3 lists both
// instances despite injected faults.
func checkReplacement(t *testing.T, a *awslab.Account, old *cloud.Instance) {
	harness.Exec(t, old.Host, "cloud-init", "status", "--wait")
	harness.Must(t, a.Terminate(t.Context(), old))
	a.LaunchMembers(t, old.Spec)
	next := a.Members[old.Name]
	harness.Exec(t, next.Host, "cloud-init", "status", "--wait")
	if boots := harness.Exec(t, next.Host, "grep", "-c", ".", "/var/lib/postgresql/boots"); boots != "2" {
		t.Errorf("%s first boots have written to the volume", boots)
	}
	harness.Must(t, a.Inject(t.Context(), front.Faults{Throttled: 1, EmptyPages: true}))
	out, err := a.OnAWS(t.Context(), "python3", "-c", `import boto3, sys
for page in boto3.client("ec2", sys.argv[1]).get_paginator("describe_instances").paginate():
    for i in (i for r in page["Reservations"] for i in r["Instances"]):
        print(i["InstanceId"], i["State"]["Name"], i.get("PrivateIpAddress"))`, old.Region)
	harness.Must(t, err)
	if want := old.ID + " terminated None\n" + next.ID + " running " + next.Address.String() + "\n"; out != want {
		t.Errorf("EC2 lists\n%swant\n%s", out, want)
	}
	injected, err := a.Struck(t.Context())
	harness.Must(t, err)
	if injected != (front.Counts{Throttled: 1, EmptyPages: 1}) {
		t.Errorf("faults: %+v", injected)
	}
}
