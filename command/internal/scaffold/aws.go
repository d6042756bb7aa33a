package scaffold

import (
	"bytes"
	"crypto/rand"
	"embed"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// AWSCluster is a new cluster on EC2, as the templates in aws/ see it.
type AWSCluster struct {
	Name    string
	Regions []awsRegion // the leader's first
	Standby string      // the name of a standby cluster that has the second region, or ""
	suffix  string      // of the buckets, whose names all accounts share
}

type awsRegion struct {
	Name, Network string
	Instances     []awsInstance
}

type awsInstance struct {
	Name   string
	Zone   int // counted from 0 in its region
	Groups []string
}

// awsName is the rule of cluster.name. No role can check it here: there are no hosts yet.
var awsName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$`)

// awsLayouts returns the instances in each region, for one, two and three regions.
func awsLayouts() [][][]awsInstance {
	db, lb := []string{"etcd", "postgres"}, []string{"balancers"}
	first := []awsInstance{{"db1", 0, db}, {"db2", 1, db}, {"lb1", 0, lb}}
	return [][][]awsInstance{
		{{{"db1", 0, db}, {"db2", 1, db}, {"db3", 2, db}, {"lb1", 0, lb}, {"lb2", 1, lb}}},
		{first, {{"db3", 0, db}, {"lb2", 0, lb}}},
		{first, {{"db3", 0, db}, {"db4", 1, db}, {"lb2", 0, lb}}, {{"witness1", 0, []string{"etcd"}}}},
	}
}

// NewAWSCluster lays a cluster out over regions, which have commas between them.
func NewAWSCluster(name, regions string) (AWSCluster, error) {
	c := AWSCluster{Name: name, suffix: strings.ToLower(rand.Text()[:8])}
	if err := checkName("--name", name); err != nil {
		return c, err
	}
	names, layouts := strings.FieldsFunc(regions, func(r rune) bool { return r == ',' || r == ' ' }), awsLayouts()
	if len(names) == 0 || len(names) > len(layouts) {
		return c, usagef("--regions: the topology aws needs one to three regions, not %d, "+
			"such as --regions eu-west-1,eu-central-1", len(names))
	}
	for i, region := range names {
		if err := aws.CheckRegion(region); err != nil {
			return c, usagef("--regions: %v", err)
		}
		if slices.Contains(names[:i], region) {
			return c, usagef("--regions: %s is there twice: name each region once", region)
		}
		c.Regions = append(c.Regions, awsRegion{region, fmt.Sprintf("10.%d.0.0/16", 10*(i+1)), layouts[len(names)-1][i]})
	}
	return c, nil
}

func checkName(flag, name string) error {
	if !awsName.MatchString(name) {
		return usagef("%s: %q cannot name a cluster: use up to 50 small letters, digits and hyphens, "+
			"and begin and end with a letter or digit", flag, name)
	}
	return nil
}

// WithStandby gives each of two regions a whole cluster, in place of a part of one.
func (c AWSCluster) WithStandby(name string) (AWSCluster, error) {
	if len(c.Regions) != 2 {
		return c, usagef("--standby needs two regions, not %d: the source's and then the standby's", len(c.Regions))
	}
	if name == c.Name {
		return c, usagef("--standby: %s is the name of the source: choose another, such as %[1]s-dr", name)
	}
	db, lb := []string{"etcd", "postgres"}, []string{"balancers"}
	c.Standby, c.Regions = name, slices.Clone(c.Regions)
	c.Regions[0].Instances = awsLayouts()[0][0]
	c.Regions[1].Instances = []awsInstance{{"db4", 0, db}, {"db5", 1, db}, {"db6", 2, db}, {"lb3", 0, lb}, {"lb4", 1, lb}}
	return c, checkName("--standby", name)
}

// Count returns how many instances are in a group.
func (r awsRegion) Count(group string) (n int) {
	for _, instance := range r.Instances {
		if slices.Contains(instance.Groups, group) {
			n++
		}
	}
	return n
}

// Count returns how many instances of all regions are in a group, without those of a standby.
func (c AWSCluster) Count(group string) (n int) {
	if c.Standby != "" {
		return c.Regions[0].Count(group)
	}
	for _, region := range c.Regions {
		n += region.Count(group)
	}
	return n
}

// BucketRegion is the last region, so that the backups outlive the leader's.
func (c AWSCluster) BucketRegion() string { return c.Regions[len(c.Regions)-1].Name }

// Bucket returns the name of a bucket, which may have 63 characters.
func (c AWSCluster) Bucket(purpose string) string {
	return fmt.Sprintf("pgrun-%.40s-%s-%s", c.Name, purpose, c.suffix)
}

// S3 returns the host that serves the buckets.
func (c AWSCluster) S3() string {
	if strings.HasPrefix(c.BucketRegion(), "cn-") {
		return "s3." + c.BucketRegion() + ".amazonaws.com.cn"
	}
	return "s3." + c.BucketRegion() + ".amazonaws.com"
}

// AWSTopology is the topology whose hosts come from EC2.
const AWSTopology = "aws"

//go:embed aws
var awsTemplates embed.FS

// awsFiles are what init writes from the templates of the same names.
func (c AWSCluster) awsFiles() []string {
	files := []string{
		"inventory/aws_ec2.yml", "inventory/group_vars/all/cluster.yml", "inventory/group_vars/all/services.yml",
		"inventory/group_vars/postgres.yml", "inventory/group_vars/balancers.yml", "cluster.auto.tfvars",
	}
	if c.Standby != "" {
		files = append(files, "inventory/group_vars/standby/cluster.yml", "inventory/group_vars/standby/services.yml")
	}
	return files
}

// passwordParameter matches each parameter with a password, and not that with ca.key.
var passwordParameter = regexp.MustCompile(`(?m)!ssm /pgrun/[^/]+/([a-z]+)$`)

// Write makes the inventory and its secrets in a folder, and says what to do next.
func (c AWSCluster) Write(out io.Writer, folder string) error {
	for _, name := range []string{"inventory", "cluster.auto.tfvars"} {
		if _, err := os.Lstat(filepath.Join(folder, name)); err == nil {
			return usagef("%s exists already and is left as it is; name another folder: pgrun init --topology aws DIR",
				filepath.Join(folder, name))
		}
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return usagef("init: %v", err)
	}
	if err := c.makeAuthorities(out, folder); err != nil {
		return err
	}
	for _, name := range c.awsFiles() {
		if err := c.write(folder, name); err != nil {
			return err
		}
	}
	next, err := c.render("next.txt")
	if err != nil {
		return err
	}
	_, err = out.Write(next)
	return err
}

// makeAuthorities gives each cluster its own, so that hosts of one cannot get into the etcd of the other.
func (c AWSCluster) makeAuthorities(out io.Writer, folder string) error {
	err := MakeAuthority(out, folder)
	if err != nil || c.Standby == "" {
		return err
	}
	return makeAuthority(out, folder, "standby")
}

// write makes a file, and the passwords that it names.
func (c AWSCluster) write(folder, name string) error {
	text, err := c.render(name)
	if err != nil {
		return err
	}
	path := filepath.Join(folder, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return usagef("init: %v", err)
	}
	if err := create(path, text, 0o644); err != nil {
		return err
	}
	return makeSecrets(folder, passwordParameter, text)
}

func (c AWSCluster) render(name string) ([]byte, error) {
	parsed, err := template.New(path.Base(name)).Funcs(template.FuncMap{"join": strings.Join}).
		ParseFS(awsTemplates, "aws/"+name)
	if err != nil {
		return nil, fmt.Errorf("parse the template: %w", err)
	}
	var text bytes.Buffer
	if err := parsed.Execute(&text, c); err != nil {
		return nil, fmt.Errorf("fill in the template: %w", err)
	}
	return text.Bytes(), nil
}
