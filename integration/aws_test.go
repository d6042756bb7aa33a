//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/lab"
	"golang.org/x/sync/errgroup"
)

const (
	ireland, frankfurt, paris = "eu-west-1", "eu-central-1", "eu-west-3"

	awsCluster = "main"
	bootBucket = "pgrun-boot"
	server     = "etcd,postgres" // the groups of a database host
)

// account is a lab's AWS, and what its operator has there.
type account struct {
	*cloud.Cloud
	userData string
	port     int                        // of clients, on a balancer
	members  map[string]*cloud.Instance // the cluster's, by name
}

// openAccount brings a cloud up for one test. One with a folder of its own outlasts the test.
func openAccount(t *testing.T, config cloud.Config) *account {
	t.Helper()
	stays := config.Dir != ""
	if !stays {
		config.Name, config.Dir = "test-"+config.Name, folder(t)
	}
	c, err := cloud.Up(t.Context(), config)
	must(t, err)
	a := &account{Cloud: c, port: 6432, members: map[string]*cloud.Instance{}}
	t.Cleanup(func() {
		if t.Failed() {
			a.showLogs(t)
		}
		if stays || t.Failed() && os.Getenv("PGRUN_KEEP") != "" {
			return
		}
		must(t, c.Lab.Down(context.Background()))
	})
	write(t, filepath.Join(c.Lab.Dir, "env"), strings.Join(append(c.Operator(), "HOME="+c.Home()), "\n")+"\n")
	return a
}

func (a *account) showLogs(t *testing.T) {
	for name, i := range a.members {
		if i.Host != nil {
			log, _ := i.Host.Exec(context.Background(), "journalctl", "--lines=25", "--unit=pgrun-*", "--unit=cloud-*")
			t.Logf("the journal of %s:\n%s", name, log)
		}
	}
}

// pgrun runs in the lab's folder, and can reach only the lab's AWS.
func (a *account) pgrun(t *testing.T, args ...string) result {
	t.Helper()
	if at := slices.Index(args, "-i"); at >= 0 {
		must(t, cloud.Inventory(filepath.Join(a.Lab.Dir, args[at+1])).Check())
	}
	env, err := a.Environment()
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	p := prepare(ctx, t, args...)
	p.cmd.Dir, p.cmd.Env = a.Lab.Dir, env
	return p.start(t).end(t)
}

// describe writes the inventory, and puts its secrets and the binary where instances look for them.
func (a *account) describe(t *testing.T, flags ...string) {
	t.Helper()
	args := []string{"init", "--topology", "aws", "--regions", strings.Join(a.Regions, ","), "--name", awsCluster}
	a.pgrun(t, append(args, flags...)...).want(t, 0)
	must(t, a.Adapt())
	a.pgrun(t, "put-secrets", "-i", "inventory").want(t, 0)
	must(t, a.MakeBucket(t.Context(), bootBucket))
	must(t, a.Put(t.Context(), bootBucket, "pgrun", read(t, binary(t))))
}

func (a *account) pack(t *testing.T) result {
	t.Helper()
	return a.pgrun(t, "user-data", "-i", "inventory", "--binary", "s3://"+bootBucket+"/pgrun",
		"--updates", "s3://"+bootBucket+"/inventory.tar.gz", "--archive", "inventory.tar.gz")
}

// publish puts the inventory into S3, and returns the user data with it.
func (a *account) publish(t *testing.T) string {
	t.Helper()
	userData := a.pack(t).want(t, 0).stdout
	must(t, a.Put(t.Context(), bootBucket, "inventory.tar.gz", read(t, filepath.Join(a.Lab.Dir, "inventory.tar.gz"))))
	return userData
}

func (a *account) spec(name, region, groups string) cloud.Spec {
	return cloud.Spec{Name: name, Cluster: awsCluster, Groups: groups, Region: region, UserData: a.userData}
}

// list has EC2 list an instance that has no machine.
func (a *account) list(t *testing.T, spec cloud.Spec) *cloud.Instance {
	t.Helper()
	i, err := a.List(t.Context(), spec)
	must(t, err)
	return i
}

// launch starts members of the cluster, a second apart.
func (a *account) launch(t *testing.T, specs ...cloud.Spec) {
	t.Helper()
	var boots errgroup.Group
	for _, spec := range specs {
		i := a.list(t, spec)
		a.members[i.Name] = i
		t.Logf("%s is %s at %s in %s", i.Name, i.ID, i.Address, i.Region)
		boots.Go(func() error { return a.Boot(t.Context(), i) })
		time.Sleep(time.Second) // which gives the boots their order
	}
	must(t, boots.Wait())
}

// cluster has the members of these regions, or of all, for the helpers of the other tests.
func (a *account) cluster(regions ...string) *cluster {
	l := &lab.Lab{Config: a.Lab.Config}
	for _, i := range a.members {
		if len(regions) == 0 || slices.Contains(regions, i.Region) {
			l.Hosts = append(l.Hosts, i.Host)
		}
	}
	return &cluster{l}
}

// through is a balancer, where the NLB of its region leads.
func (a *account) through(t *testing.T, balancer string) client.Endpoint {
	t.Helper()
	password, err := a.Lab.Secret("app")
	must(t, err)
	return client.Endpoint{
		Host: a.members[balancer].Address.String(), Port: a.port, User: "app", Password: password, Database: "app",
	}
}

// firstWrite returns when a row is written through a balancer.
func (a *account) firstWrite(t *testing.T, balancer string, within time.Duration) {
	t.Helper()
	e := a.through(t, balancer)
	eventually(t, within, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // a pooler holds its clients while nobody leads
		defer cancel()
		return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS came (at timestamptz); INSERT INTO came VALUES (now())")
			return err
		})
	})
}

// logged waits for a line of an instance's JSON log.
func logged(t *testing.T, i *cloud.Instance, within time.Duration, what string, is func(event) bool) (found event) {
	t.Helper()
	eventually(t, within, func(ctx context.Context) error {
		log, err := i.Host.Exec(context.WithoutCancel(ctx), "cat", "/var/log/pgrun.json")
		for line := range strings.Lines(log) {
			if found = (event{}); json.Unmarshal([]byte(line), &found) == nil && is(found) {
				return nil
			}
		}
		time.Sleep(time.Second) // the instances need the cores
		return fmt.Errorf("%s has not logged %s (%v):\n%s", i.Name, what, err, last(log, 1500))
	})
	return found
}

// bootFails waits for an attempt that fails with all these words, and wants its cause in the journal too.
func bootFails(t *testing.T, i *cloud.Instance, words ...string) {
	t.Helper()
	logged(t, i, 2*time.Minute, fmt.Sprintf("a failed boot with %q", words), func(e event) bool {
		lacks := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(e.Why, word) })
		return e.Event == "boot" && !e.OK && !lacks
	})
	for _, word := range words {
		eventually(t, 0, func(ctx context.Context) error {
			_, err := i.Host.Exec(ctx, "sh", "-c", `journalctl --unit=pgrun-build | grep -qF -- "$0"`, word)
			return err
		})
	}
}

// booted waits until every member has built its part.
func (a *account) booted(t *testing.T, within time.Duration) {
	t.Helper()
	for _, i := range a.members {
		logged(t, i, within, "a good boot", func(e event) bool { return e.Event == "boot" && e.OK })
	}
}

// foundedNothing fails if an instance runs a member of etcd or PostgreSQL, or has the data of one.
func foundedNothing(t *testing.T, i *cloud.Instance) {
	t.Helper()
	const script = `find /var/lib/etcd /var/lib/postgresql -name member -o -name PG_VERSION
pgrep --list-name --exact 'etcd|patroni|postgres'; true`
	if found := on(t, i.Host, "sh", "-c", script); found != "" {
		t.Errorf("%s has:\n%s", i.Name, found)
	}
}

// metadata asks the lab's service as a user of an instance, and returns whatever comes.
func (a *account) metadata(t *testing.T, i *cloud.Instance, user, path string) string {
	t.Helper()
	const script = `curl="curl --silent --max-time 10"
token=$($curl -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$0/latest/api/token")
$curl -H "X-aws-ec2-metadata-token: $token" "$0/latest/$1"; true`
	return on(t, i.Host, "runuser", "-u", user, "--", "sh", "-c", script, a.Metadata(), path)
}
