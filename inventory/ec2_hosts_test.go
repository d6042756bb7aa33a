package inventory

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/aws/awstest"
)

func TestEC2NeverMergesDuplicateNames(t *testing.T) {
	for _, state := range []string{"running", "stopped", "shutting-down"} {
		c := newCloud(t)
		twin := taggedInstance("i-0", "db1", "10.1.0.7", "etcd")
		twin.Region, twin.State = "eu-central-1", state
		c.Put(twin)
		c.expect(Ask, "", "error: ...two instances are named db1...i-3 (running...i-0 ("+state+"...terminate one")
		c.SetState("i-0", "terminated")
		c.expect(Ask, "db1=i-3[10.1.0.7] db2=i-2 lb1=i-1")
	}
}

func TestEC2DuplicateNamesInTwoFiles(t *testing.T) {
	c := newCloud(t)
	c.write("b.aws_ec2.yml", ec2Text)
	c.expect(Ask, allThree)
	c.Put(awstest.Instance{ID: "i-7", Address: "10.0.0.7", Tags: map[string]string{"Name": "db1", "pgrun:cluster": "b"}})
	c.write("b.aws_ec2.yml", strings.Replace(ec2Text, "orders", "b", 1))
	c.expect(Ask, allThree, "error: ...two instances are named db1: i-3...i-7")
}

func TestEC2Successor(t *testing.T) {
	c := newCloud(t)
	c.expect(Ask, allThree)
	c.SetState("i-3", "shutting-down")
	c.expect(Ask, allThree, "warning: ...db1 (instance i-3) is no longer listed: it is shutting-down")
	c.SetState("i-3", "terminated")
	c.expect(Ask, "db2=i-2 lb1=i-1")
	c.Purge("i-3")
	c.Put(taggedInstance("i-4", "db1", "10.0.0.4", "etcd,postgres"))
	c.expect(Ask, "db1=i-4[10.0.0.1] db2=i-2 lb1=i-1")
	c.write("aws_ec2.yml", strings.Replace(ec2Text, "orders", "order*", 1))
	c.expect(Ask, "db1=i-4[10.0.0.1] db2=i-2 lb1=i-1")
	c.write("host_vars/lb1.yml", "address: 10.0.0.1")
	c.expect(Ask, "db1=i-4 db2=i-2 lb1=i-1")
}

func TestEC2KeepsAFewTombstones(t *testing.T) {
	c := newCloud(t)
	for n := range 7 {
		c.Put(taggedInstance(fmt.Sprint("i-9", n), "db9", fmt.Sprint("10.0.9.", n), "etcd"))
		c.load(Ask)
		c.SetState(fmt.Sprint("i-9", n), "terminated")
	}
	c.Put(taggedInstance("i-99", "db9", "10.0.9.6", "etcd"))
	c.expect(Ask, "db1=i-3 db2=i-2 db9=i-99[10.0.9.2 10.0.9.3 10.0.9.4 10.0.9.5] lb1=i-1")
}

func TestEC2AbsenceIsNoRemoval(t *testing.T) {
	untag := func(c cloud) { c.Change("i-3", func(i *awstest.Instance) { i.Tags = nil }) }
	for why, vanish := range map[string]func(cloud){
		"it is stopped":           func(c cloud) { c.SetState("i-3", "stopped") },
		"filters do not match it": untag,
		"lost its name":           func(c cloud) { c.Change("i-3", func(i *awstest.Instance) { delete(i.Tags, "Name") }) },
		"does not know its ID":    func(c cloud) { c.Purge("i-3") },
		"its state is unknown": func(c cloud) {
			c.Purge("i-3")
			c.Fail(awstest.Fault{ByID: true, Status: 403, Code: "UnauthorizedOperation"})
		},
	} {
		c := newCloud(t)
		c.expect(Ask, allThree)
		vanish(c)
		for range 2 {
			inv := c.expect(Ask, allThree, "warning: ...db1 (instance i-3)..."+why+"...{instance-id: i-3} to exclude_filters")
			if db1 := inv.Host("db1"); !db1.Instance.Absent || len(db1.Groups) != 3 {
				t.Errorf("%s: %v", why, db1)
			}
		}
		if inv, _ := c.load(Current); inv.Host("db1") != nil {
			t.Errorf("%s: Ansible would not list it", why)
		}
		c.Put(taggedInstance("i-4", "db1", "10.0.0.4", "etcd,postgres"))
		if _, reported := c.load(Ask); !strings.Contains(reported, "two instances are named db1") {
			t.Errorf("%s: %s", why, reported)
		}
		c.write("aws_ec2.yml", ec2Text+"exclude_filters: [{instance-id: i-3}]")
		c.expect(Ask, "db1=i-4 db2=i-2 lb1=i-1")
	}
}

func TestEC2TerminationIsFoundByID(t *testing.T) {
	for _, end := range []func(cloud){
		func(c cloud) { c.Purge("i-3") },
		func(c cloud) { c.Change("i-3", func(i *awstest.Instance) { i.State, i.Tags = "terminated", nil }) },
	} {
		for _, file := range []string{ec2Text, strings.Replace(ec2Text, "orders", "order*", 1)} {
			c := newCloud(t)
			c.Change("i-3", func(i *awstest.Instance) { i.Launched = time.Now().Add(-2 * time.Hour) })
			c.expect(Ask, allThree)
			end(c)
			c.Put(taggedInstance("i-4", "db1", "10.0.0.4", "etcd,postgres"))
			c.write("aws_ec2.yml", file)
			c.expect(Ask, "db1=i-4[10.0.0.1] db2=i-2 lb1=i-1")
		}
	}
}

// An operator's machine may not query EC2 during the hour in which it lists a terminated instance.
func TestEC2EmptyAnswerForAnInstanceLongGone(t *testing.T) {
	c := newCloud(t)
	c.Tacit = true
	c.expect(Ask, allThree)
	c.Purge("i-3")
	c.expect(Ask, allThree, "warning: ...db1 (instance i-3)...the response is empty")
	kept, _ := filepath.Glob(os.Getenv("XDG_CACHE_HOME") + "/pgrun/*")
	for _, path := range kept {
		text, _ := os.ReadFile(path)
		text = regexp.MustCompile(`"Seen":"\d+`).ReplaceAll(text, []byte(`"Seen":"2020`))
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.Put(taggedInstance("i-4", "db1", "10.0.0.4", "etcd,postgres"))
	c.expect(Ask, "db1=i-4[10.0.0.1] db2=i-2 lb1=i-1")
}

func TestEC2LastAnswer(t *testing.T) {
	c := newCloud(t)
	c.expect(Ask, allThree)
	kept, _ := filepath.Glob(os.Getenv("XDG_CACHE_HOME") + "/pgrun/*")
	if info, err := os.Stat(kept[0]); len(kept) != 2 || err != nil || info.Mode() != 0o600 {
		t.Fatal(kept, info, err)
	}
	c.Put(taggedInstance("i-4", "lb2", "10.0.0.4", "balancers"))
	c.Fail(awstest.Fault{Region: "eu-central-1", Hang: true})
	began := time.Now()
	inv := c.expect(Ask, allThree+" lb2=i-4", "warning: aws_ec2.yml:2:22: the hosts in eu-central-1...cached EC2 "+
		"answer...s old")
	if took := time.Since(began); took > 12*time.Second || !inv.Stale() {
		t.Errorf("took %s, stale %t", took, inv.Stale())
	}

	c.Fail(awstest.Fault{Status: 403, Code: "UnauthorizedOperation"})
	const denied = "error: aws_ec2.yml:2:11: ec2:DescribeInstances on * in eu-west-1 is not allowed"
	c.expect(Ask, "", denied)
	c.write("aws_ec2.yml", ec2Text+"strict_permissions: false")
	c.expect(Ask, "", denied)

	c.Fail(awstest.Fault{Status: 200, Code: "a page of a proxy"})
	c.expect(Ask, allThree+" lb2=i-4", "warning: ...not EC2's XML", "warning: ...not EC2's XML")
	c.expect(Current, "", "error: ...not EC2's XML")
	c.write("aws_ec2.yml", strings.Replace(ec2Text, "orders", "billing", 1))
	c.expect(Ask, "", "error: ...not EC2's XML")
	c.expect(Offline, "", "warning: ...no instance")

	c.Fail(awstest.Fault{})
	c.write("aws_ec2.yml", ec2Text)
	os.WriteFile(kept[0], []byte("{"), 0o600)
	c.expect(Ask, allThree+" lb2=i-4", "warning: ...cannot be read")
	c.expect(Ask, allThree+" lb2=i-4")
}

func TestEC2SkipsAForbiddenRegionOnRequest(t *testing.T) {
	c := newCloud(t)
	c.write("aws_ec2.yml", ec2Text+"strict_permissions: false")
	c.Fail(awstest.Fault{Region: "eu-central-1", Status: 403, Code: "UnauthorizedOperation"})
	c.expect(Ask, "db1=i-3 lb1=i-1", "warning: ...eu-central-1 is left out")
}
