//go:build integration

package awslab

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	Ireland, Frankfurt, Paris = "eu-west-1", "eu-central-1", "eu-west-3"

	ClusterName = "main"
	BootBucket  = "pgrun-boot"
	Server      = "etcd,postgres" // the groups of a database host
)

// Account is a lab's mock AWS account, with the cluster that is deployed in it.
type Account struct {
	*cloud.Cloud
	UserData string
	Port     int                        // the balancer port that clients use
	Members  map[string]*cloud.Instance // the cluster's instances, by name
}

// Open starts a mock cloud for one test. If config.Dir is set, the cloud keeps running after the test.
func Open(t *testing.T, config cloud.Config) *Account {
	t.Helper()
	stays := config.Dir != ""
	if !stays {
		config.Name, config.Dir = "test-"+config.Name, harness.LabDir(t)
	}
	c, err := cloud.Up(t.Context(), config)
	harness.Must(t, err)
	a := &Account{Cloud: c, Port: 6432, Members: map[string]*cloud.Instance{}}
	t.Cleanup(func() {
		if t.Failed() {
			a.showLogs(t)
		}
		if stays || t.Failed() && os.Getenv("PGRUN_KEEP") != "" {
			return
		}
		harness.Must(t, c.Lab.Down(context.Background()))
	})
	harness.WriteFile(t, filepath.Join(c.Lab.Dir, "env"), strings.Join(append(c.Operator(), "HOME="+c.Home()), "\n")+"\n")
	return a
}

// Run runs pgrun in the lab's directory, with an environment that can reach only the mock AWS.
func (a *Account) Run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	if at := slices.Index(args, "-i"); at >= 0 {
		harness.Must(t, cloud.Inventory(filepath.Join(a.Lab.Dir, args[at+1])).Check())
	}
	env, err := a.Environment()
	harness.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	p := harness.Prepare(ctx, t, args...)
	p.Cmd.Dir, p.Cmd.Env = a.Lab.Dir, env
	return p.Start(t).Wait(t)
}

// WriteInventory writes the inventory, and uploads its secrets and the binary for the instances to fetch.
func (a *Account) WriteInventory(t *testing.T, flags ...string) {
	t.Helper()
	args := []string{"init", "--topology", "aws", "--regions", strings.Join(a.Regions, ","), "--name", ClusterName}
	a.Run(t, append(args, flags...)...).Want(t, 0)
	harness.Must(t, a.Adapt())
	a.Run(t, "put-secrets", "-i", "inventory").Want(t, 0)
	harness.Must(t, a.MakeBucket(t.Context(), BootBucket))
	harness.Must(t, a.Put(t.Context(), BootBucket, "pgrun", harness.ReadFile(t, harness.Binary(t))))
}

func (a *Account) runUserData(t *testing.T) harness.Result {
	t.Helper()
	return a.Run(t, "user-data", "-i", "inventory", "--binary", "s3://"+BootBucket+"/pgrun",
		"--updates", "s3://"+BootBucket+"/inventory.tar.gz", "--archive", "inventory.tar.gz")
}

// Publish uploads the inventory to S3, and returns the user data that embeds it.
func (a *Account) Publish(t *testing.T) string {
	t.Helper()
	userData := a.runUserData(t).Want(t, 0).Stdout
	harness.Must(t, a.Put(t.Context(), BootBucket, "inventory.tar.gz",
		harness.ReadFile(t, filepath.Join(a.Lab.Dir, "inventory.tar.gz"))))
	return userData
}

func (a *Account) Spec(name, region, groups string) cloud.Spec {
	return cloud.Spec{Name: name, Cluster: ClusterName, Groups: groups, Region: region, UserData: a.UserData}
}

// ListInstance registers an instance in EC2 without booting a machine for it.
func (a *Account) ListInstance(t *testing.T, spec cloud.Spec) *cloud.Instance {
	t.Helper()
	i, err := a.List(t.Context(), spec)
	harness.Must(t, err)
	return i
}

// LaunchMembers starts members of the cluster, a second apart.
func (a *Account) LaunchMembers(t *testing.T, specs ...cloud.Spec) {
	t.Helper()
	var boots errgroup.Group
	for _, spec := range specs {
		i := a.ListInstance(t, spec)
		a.Members[i.Name] = i
		t.Logf("%s is %s at %s in %s", i.Name, i.ID, i.Address, i.Region)
		boots.Go(func() error { return a.Boot(t.Context(), i) })
		time.Sleep(time.Second) // makes the boot order predictable
	}
	harness.Must(t, boots.Wait())
}

// ClusterIn returns the members in these regions, or in all regions, as a cluster for the harness's helpers.
func (a *Account) ClusterIn(regions ...string) *harness.Cluster {
	l := &lab.Lab{Config: a.Lab.Config}
	for _, i := range a.Members {
		if len(regions) == 0 || slices.Contains(regions, i.Region) {
			l.Hosts = append(l.Hosts, i.Host)
		}
	}
	return &harness.Cluster{Lab: l}
}

// BalancerEndpoint returns the endpoint of a balancer, which is the target of its region's NLB.
func (a *Account) BalancerEndpoint(t *testing.T, balancer string) client.Endpoint {
	t.Helper()
	password, err := a.Lab.Secret("app")
	harness.Must(t, err)
	return client.Endpoint{
		Host: a.Members[balancer].Address.String(), Port: a.Port, User: "app", Password: password, Database: "app",
	}
}

// AwaitFirstWrite returns when a row is written through a balancer.
func (a *Account) AwaitFirstWrite(t *testing.T, balancer string, within time.Duration) {
	t.Helper()
	e := a.BalancerEndpoint(t, balancer)
	harness.Eventually(t, within, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a pooler queues its clients while there is no leader
		defer cancel()
		return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS came (at timestamptz); INSERT INTO came VALUES (now())")
			return err
		})
	})
}

// AwaitBoot waits until every member has logged a successful boot.
func (a *Account) AwaitBoot(t *testing.T, within time.Duration) {
	t.Helper()
	for _, i := range a.Members {
		AwaitLogLine(t, i, within, "a successful boot", func(e harness.Event) bool { return e.Event == "boot" && e.OK })
	}
}

// CheckNotBootstrapped fails if an instance runs a member of etcd or PostgreSQL, or has the data of one.
func CheckNotBootstrapped(t *testing.T, i *cloud.Instance) {
	t.Helper()
	const script = `find /var/lib/etcd /var/lib/postgresql -name member -o -name PG_VERSION
pgrep --list-name --exact 'etcd|patroni|postgres'; true`
	if found := harness.Exec(t, i.Host, "sh", "-c", script); found != "" {
		t.Errorf("%s has:\n%s", i.Name, found)
	}
}

// QueryMetadata queries the lab's mock metadata service as a user on an instance. It returns the response and ignores
// errors.
func (a *Account) QueryMetadata(t *testing.T, i *cloud.Instance, user, path string) string {
	t.Helper()
	const script = `curl="curl --silent --max-time 10"
token=$($curl -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$0/latest/api/token")
$curl -H "X-aws-ec2-metadata-token: $token" "$0/latest/$1"; true`
	return harness.Exec(t, i.Host, "runuser", "-u", user, "--", "sh", "-c", script, a.Metadata(), path)
}
