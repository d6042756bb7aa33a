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

	"github.com/pgrun/pgrun/command/internal/schema"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// AWSCluster describes a new cluster on EC2. It is the input of the templates in aws/.
type AWSCluster struct {
	Name       string
	Regions    []awsRegion // the leader's region comes first
	Standby    string      // name of the standby cluster in the second region, or ""
	IsHardened bool
	suffix     string // random suffix for bucket names, which must be globally unique
}

type awsRegion struct {
	Name, Network string
	Instances     []awsInstance
}

type awsInstance struct {
	Name   string
	Zone   int // zero-based index within the region
	Groups []string
}

// awsName duplicates the validation of cluster.name. The cluster role cannot validate the name at this point, because
// there are no hosts yet.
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

// NewAWSCluster lays out a cluster over a comma-separated list of regions.
func NewAWSCluster(name, regions string) (AWSCluster, error) {
	c := AWSCluster{Name: name, suffix: strings.ToLower(rand.Text()[:8])}
	if err := checkName("--name", name); err != nil {
		return c, err
	}
	names, layouts := splitList(regions), awsLayouts()
	if len(names) == 0 || len(names) > len(layouts) {
		return c, usagef("--regions: --topology aws needs one to three regions, not %d; for example, "+
			"--regions eu-west-1,eu-central-1", len(names))
	}
	for i, region := range names {
		if err := aws.CheckRegion(region); err != nil {
			return c, usagef("--regions: %v", err)
		}
		if slices.Contains(names[:i], region) {
			return c, usagef("--regions: %s is listed twice: name each region once", region)
		}
		c.Regions = append(c.Regions, awsRegion{region, fmt.Sprintf("10.%d.0.0/16", 10*(i+1)), layouts[len(names)-1][i]})
	}
	return c, nil
}

func checkName(flag, name string) error {
	if !awsName.MatchString(name) {
		return usagef("%s: %q is not a valid cluster name: use up to 50 lowercase letters, digits and hyphens, "+
			"and begin and end with a letter or digit", flag, name)
	}
	return nil
}

// WithStandby puts a complete cluster in each of two regions, instead of one cluster that spans both.
func (c AWSCluster) WithStandby(name string) (AWSCluster, error) {
	if len(c.Regions) != 2 {
		return c, usagef("--standby needs two regions, not %d: the source's and then the standby's", len(c.Regions))
	}
	if name == c.Name {
		return c, usagef("--standby: %s is the name of the source cluster: choose another name, such as %[1]s-dr", name)
	}
	db, lb := []string{"etcd", "postgres"}, []string{"balancers"}
	c.Standby, c.Regions = name, slices.Clone(c.Regions)
	c.Regions[0].Instances = awsLayouts()[0][0]
	c.Regions[1].Instances = []awsInstance{{"db4", 0, db}, {"db5", 1, db}, {"db6", 2, db}, {"lb3", 0, lb}, {"lb4", 1, lb}}
	return c, checkName("--standby", name)
}

// Zones returns the zones that have instances.
func (r awsRegion) Zones() (zones []string) {
	for _, instance := range r.Instances {
		zones = append(zones, fmt.Sprint(instance.Zone))
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

// Count returns how many instances are in a group.
func (r awsRegion) Count(group string) int {
	return lists.Count(r.Instances, func(instance awsInstance) bool { return slices.Contains(instance.Groups, group) })
}

// Count returns how many instances are in a group across all regions, excluding a standby cluster.
func (c AWSCluster) Count(group string) (n int) {
	if c.Standby != "" {
		return c.Regions[0].Count(group)
	}
	for _, region := range c.Regions {
		n += region.Count(group)
	}
	return n
}

// BucketRegion returns the region for the S3 buckets. It picks the last region in the list, so that the backups survive
// the loss of the leader's region.
func (c AWSCluster) BucketRegion() string { return c.Regions[len(c.Regions)-1].Name }

// Bucket returns a bucket name within S3's limit of 63 characters.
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

// awsFiles returns the files that init writes. Each has a template of the same name.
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

// passwordParameter matches each SSM parameter that holds a password, but not ca.key.
var passwordParameter = regexp.MustCompile(`(?m)!ssm /pgrun/[^/]+/([a-z]+)$`)

// Write creates the inventory, its secrets and its JSON Schema in a directory, and prints the next steps.
func (c AWSCluster) Write(out io.Writer, dir string, jsonSchema []byte) error {
	for _, name := range []string{"inventory", "cluster.auto.tfvars"} {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return usagef("%s exists already and is left as it is; name another directory: pgrun init --topology aws DIR",
				filepath.Join(dir, name))
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return usagef("init: %v", err)
	}
	if err := c.makeCAs(out, dir); err != nil {
		return err
	}
	for _, name := range c.awsFiles() {
		if err := c.writeFile(dir, name); err != nil {
			return err
		}
	}
	// The schema is not in inventory/, whose files Ansible reads and the instances get.
	if err := ensureSchema(out, dir, jsonSchema); err != nil {
		return err
	}
	next, err := c.renderTemplate("next.txt")
	if err != nil {
		return err
	}
	_, err = out.Write(next)
	return err
}

// makeCAs creates a separate CA for each cluster, so that hosts of one cannot access the etcd of the other.
func (c AWSCluster) makeCAs(out io.Writer, dir string) error {
	err := MakeAuthority(out, dir)
	if err != nil || c.Standby == "" {
		return err
	}
	return ensureCA(out, dir, "standby")
}

// writeFile renders one file, and generates the passwords that it refers to.
func (c AWSCluster) writeFile(dir, name string) error {
	text, err := c.renderTemplate(name)
	if err != nil {
		return err
	}
	if c.IsHardened {
		text = Harden(text)
	}
	if strings.Contains(name, "/group_vars/") {
		text = withSchemaLine(strings.Repeat("../", strings.Count(name, "/"))+schema.FileName+schema.Variables, text)
	}
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return usagef("init: %v", err)
	}
	if err := createFile(path, text, 0o644); err != nil {
		return err
	}
	return makeSecrets(dir, passwordParameter, text)
}

func (c AWSCluster) renderTemplate(name string) ([]byte, error) {
	parsed, err := template.New(path.Base(name)).Funcs(template.FuncMap{"join": strings.Join}).
		ParseFS(awsTemplates, "aws/"+name)
	if err != nil {
		return nil, fmt.Errorf("cannot parse the template: %w", err)
	}
	var text bytes.Buffer
	if err := parsed.Execute(&text, c); err != nil {
		return nil, fmt.Errorf("cannot render the template: %w", err)
	}
	return text.Bytes(), nil
}
