package command

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"

	"github.com/urfave/cli/v2"
)

const awsTopology = "aws"

//go:embed initaws
var awsTemplates embed.FS

// awsFiles are what init writes from the templates of the same names.
func awsFiles() []string {
	return []string{
		"inventory/aws_ec2.yml", "inventory/group_vars/all/cluster.yml", "inventory/group_vars/all/services.yml",
		"inventory/group_vars/postgres.yml", "inventory/group_vars/balancers.yml", "cluster.auto.tfvars",
	}
}

// passwordParameter matches each parameter with a password, and not that with ca.key.
var passwordParameter = regexp.MustCompile(`(?m)!ssm /pgrun/[^/]+/([a-z]+)$`)

// initAWS writes the inventory of a cluster on EC2, and its secrets. It does not contact AWS.
func (p *program) initAWS(c *cli.Context) error {
	for _, flag := range []string{"hosts", "user", "address", "networks"} {
		if c.IsSet(flag) {
			return usagef("--%s: the topology aws takes only --regions and --name: "+
				"leave the flag out, and edit the files that init writes", flag)
		}
	}
	cluster, err := newAWSCluster(cmp.Or(c.String("name"), "main"), c.String("regions"))
	if err != nil {
		return err
	}
	folder := cmp.Or(c.Args().First(), ".")
	for _, name := range []string{"inventory", "cluster.auto.tfvars"} {
		if _, err := os.Lstat(filepath.Join(folder, name)); err == nil {
			return usagef("%s exists already and is left as it is; name another folder: pgrun init --topology aws DIR",
				filepath.Join(folder, name))
		}
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return usagef("init: %v", err)
	}
	if err := makeAuthority(p.stdout, folder); err != nil {
		return err
	}
	for _, name := range awsFiles() {
		if err := cluster.write(folder, name); err != nil {
			return err
		}
	}
	next, err := cluster.render("next.txt")
	if err != nil {
		return err
	}
	_, err = p.stdout.Write(next)
	return err
}

// write makes a file, and the passwords that it names.
func (c awsCluster) write(folder, name string) error {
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

func (c awsCluster) render(name string) ([]byte, error) {
	source, err := fs.ReadFile(awsTemplates, "initaws/"+name)
	if err != nil {
		return nil, fmt.Errorf("read the template: %w", err)
	}
	parsed, err := template.New(name).Funcs(template.FuncMap{"join": strings.Join}).Parse(string(source))
	if err != nil {
		return nil, fmt.Errorf("parse the template: %w", err)
	}
	var text bytes.Buffer
	if err := parsed.Execute(&text, c); err != nil {
		return nil, fmt.Errorf("fill in the template: %w", err)
	}
	return text.Bytes(), nil
}
