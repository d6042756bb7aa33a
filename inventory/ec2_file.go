package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

var ec2Suffix = regexp.MustCompile(`aws_ec2\.ya?ml$`)

// sourceOf returns the inventory Source for a parsed YAML file. Like Ansible, it recognizes an aws_ec2 file by the file
// name and the "plugin" key.
func (l *loader) sourceOf(path string, root *yaml.Node) Source {
	_, plugin := yamlnode.Get(root, "plugin")
	if plugin != nil && ec2Suffix.MatchString(path) && strings.TrimPrefix(plugin.Value, "amazon.aws.") == "aws_ec2" {
		return ec2Source{path: path, root: root, lookup: l.inv.lookup, outages: l.inv.outages, placeholders: l.placeholders}
	}
	return yamlSource{root}
}

// ec2Keys are the keys of an aws_ec2 file.
type ec2Keys struct {
	Plugin  *yaml.Node `yaml:"plugin"`
	Regions *yaml.Node `yaml:"regions"`
	Region  string     `yaml:"region"`
	Profile string     `yaml:"profile"`
	RoleARN string     `yaml:"assume_role_arn"`

	Filters           *yaml.Node   `yaml:"filters"`
	IncludeFilters    []*yaml.Node `yaml:"include_filters"`
	ExcludeFilters    []*yaml.Node `yaml:"exclude_filters"`
	StrictPermissions bool         `yaml:"strict_permissions"`

	Hostnames        *yaml.Node   `yaml:"hostnames"`
	Compose          *yaml.Node   `yaml:"compose"`
	Groups           *yaml.Node   `yaml:"groups"`
	KeyedGroups      []keyedGroup `yaml:"keyed_groups"`
	LeadingSeparator bool         `yaml:"leading_separator"`
	Strict           bool         `yaml:"strict"`
	VarsPrefix       string       `yaml:"hostvars_prefix"`
	VarsSuffix       string       `yaml:"hostvars_suffix"`
}

// keyedGroup is an entry of keyed_groups.
type keyedGroup struct {
	Key               *yaml.Node `yaml:"key"`
	Prefix            string     `yaml:"prefix"`
	Separator         *string    `yaml:"separator"`
	Parent            *yaml.Node `yaml:"parent_group"`
	Default           *string    `yaml:"default_value"`
	TrailingSeparator *bool      `yaml:"trailing_separator"`

	key, parent expression
}

// expression is a Jinja expression with its position in the file.
type expression struct {
	*jinja.Expression
	name, at *yaml.Node // name is nil outside compose and groups
	path     string
}

// ec2File is a parsed aws_ec2 file.
type ec2File struct {
	ec2Keys
	files    *config.Files
	problems *config.Problems // problems of this file only

	regions         []string
	regionAt        map[string]*yaml.Node
	query           roster.Query
	hostnames       []hostname
	compose, groups []expression
}

func (f *ec2File) addProblem(n *yaml.Node, path, format string, args ...any) {
	f.problems.Add(f.files.Pos(cmp.Or(n, f.Plugin)), path, format, args...)
}

func (f *ec2File) addWarning(n *yaml.Node, path, format string, args ...any) {
	f.problems.Warn(f.files.Pos(cmp.Or(n, f.Plugin)), path, format, args...)
}

func (f *ec2File) decodeKeys(root *yaml.Node) {
	f.LeadingSeparator, f.StrictPermissions = true, true
	config.Decode(f.files, f.ownKeys(root), &f.ec2Keys, "", f.problems)
	f.decodeRegions()
	if set := f.decodeFilters(f.Filters, "filters"); len(set) > 0 || len(f.IncludeFilters) == 0 {
		f.query.Include = append(f.query.Include, set)
	}
	for at, n := range f.IncludeFilters {
		f.query.Include = append(f.query.Include, f.decodeFilters(n, fmt.Sprintf("include_filters[%d]", at)))
	}
	for at, n := range f.ExcludeFilters {
		f.query.Exclude = append(f.query.Exclude, f.decodeFilters(n, fmt.Sprintf("exclude_filters[%d]", at)))
	}
	f.decodeHostnames()
	f.compose, f.groups = f.compileExpressions(f.Compose, "compose"), f.compileExpressions(f.Groups, "groups")
	_, entries := yamlnode.Get(root, "keyed_groups")
	for at := range f.KeyedGroups {
		f.decodeKeyed(&f.KeyedGroups[at], entries.Content[at], fmt.Sprintf("keyed_groups[%d]", at))
	}
}

var (
	ec2Ignored = regexp.MustCompile(`^cache(_(plugin|timeout|connection|prefix))?$`)
	ec2OnlyOff = regexp.MustCompile(`^(use_contrib_script_compatible_(sanitization|ec2_tag_keys)|use_extra_vars|` +
		`use_ssm_inventory|allow_duplicated_hosts|include_extra_api_calls|route53_enabled)$`)
	ec2Elsewhere = regexp.MustCompile(`^(aws_)?((secret_)?access_key(_id)?|secret_key|(session|security)_token|` +
		`endpoint_url|ca_bundle)$`)
)

// ownKeys returns the keys that pgrun supports, with aliases replaced by their main names.
func (f *ec2File) ownKeys(root *yaml.Node) *yaml.Node {
	aliases := map[string]string{
		"aws_profile": "profile", "boto_profile": "profile", "iam_role_arn": "assume_role_arn", "aws_region": "region",
	}
	own := newMapping()
	for at := 0; at+1 < len(root.Content); at += 2 {
		key, value := root.Content[at], root.Content[at+1]
		name := cmp.Or(aliases[key.Value], key.Value)
		switch other, _ := yamlnode.Get(own, name); {
		case ec2Ignored.MatchString(name), yamlnode.IsNull(value) && isEC2List(name):
		case ec2OnlyOff.MatchString(name):
			var on bool
			if config.Decode(f.files, value, &on, name, f.problems); on {
				f.addProblem(value, name, "only false is supported")
			}
		case ec2Elsewhere.MatchString(name):
			f.addProblem(key, name, "is not supported here: use the \"profile\" option, or set the AWS environment variables")
		case other != nil:
			f.addProblem(key, key.Value, "%s is set twice, under two names: keep one of them", name)
		default:
			own.Content = append(own.Content, f.withPos(jinja.Text(name), key), value)
		}
	}
	return own
}

// isEC2List reports whether an aws_ec2 option is decoded as a raw yaml.Node. Such an option looks set even when it is
// null, so the caller must drop null values.
func isEC2List(name string) bool {
	return slices.Contains([]string{"regions", "filters", "hostnames", "compose", "groups"}, name)
}

// requiredString decodes a string that must not be null.
func (f *ec2File) requiredString(n *yaml.Node, path string) (text string, ok bool) {
	var reported config.Problems
	if config.Decode(f.files, n, &text, path, &reported); yamlnode.IsNull(n) {
		reported.Add(f.files.Pos(n), path, "a value is missing")
	}
	f.problems.Absorb(reported.Err())
	return text, reported.Count() == 0
}

func (f *ec2File) decodeRegions() {
	f.regionAt = map[string]*yaml.Node{}
	for _, n := range value.AsList(f.Regions) {
		text, ok := f.requiredString(n, "regions")
		if !ok {
			continue
		}
		for region := range strings.SplitSeq(text, ",") {
			region = strings.TrimSpace(region)
			if err := aws.CheckRegion(region); err != nil {
				f.addProblem(n, "regions", "%v", err)
			} else if f.regionAt[region] == nil {
				f.regions, f.regionAt[region] = append(f.regions, region), n
			}
		}
	}
}

// mappingPairs returns the keys and values of a mapping.
func (f *ec2File) mappingPairs(n *yaml.Node, path string) [][]*yaml.Node {
	if n == nil {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		f.addProblem(n, path, "a mapping (key: value) is expected")
		return nil
	}
	return slices.Collect(slices.Chunk(n.Content, 2))
}

// decodeFilters returns a set of filters in sorted order, so that reordering them in the file does not count as a
// change.
func (f *ec2File) decodeFilters(n *yaml.Node, above string) []aws.Filter {
	var set []aws.Filter
	for _, pair := range f.mappingPairs(n, above) {
		filter, path := aws.Filter{Name: pair[0].Value}, above+"."+pair[0].Value
		if len(value.AsList(pair[1])) == 0 {
			f.addProblem(pair[1], path, "the list is empty: add a value, or delete the filter")
		}
		for _, item := range value.AsList(pair[1]) {
			text, ok := f.requiredString(item, path)
			if truth, isBool := value.YAML11(item).(bool); isBool {
				text = fmt.Sprint(truth)
			}
			known := slices.ContainsFunc(roster.States(), func(state string) bool { return roster.Matches(text, state) })
			if ok && filter.Name == roster.StateFilter && !known {
				f.addProblem(item, path, "unknown state %q%s", text, spelling.DidYouMean(text, roster.States()))
			}
			filter.Values = append(filter.Values, text)
		}
		slices.Sort(filter.Values)
		set = append(set, filter)
	}
	slices.SortFunc(set, func(a, b aws.Filter) int { return cmp.Compare(a.Name, b.Name) })
	return set
}

func (f *ec2File) compileExpressions(n *yaml.Node, above string) []expression {
	var list []expression
	for _, pair := range f.mappingPairs(n, above) {
		e := f.compileExpression(pair[1], above+"."+pair[0].Value, jinja.Compile)
		e.name = pair[0]
		list = append(list, e)
	}
	return list
}

func (f *ec2File) compileExpression(n *yaml.Node, path string, compile func(string) (*jinja.Expression,
	error)) expression {
	if n.Kind != yaml.ScalarNode || yamlnode.IsNull(n) || config.IsSource(n) {
		f.addProblem(n, path, "a Jinja expression is expected: write it as a string, in quotes if it begins with { or [")
		return expression{}
	}
	compiled, err := compile(n.Value)
	if err != nil {
		f.addProblem(n, path, "%v", err)
	}
	return expression{Expression: compiled, at: n, path: path}
}

func (f *ec2File) decodeKeyed(k *keyedGroup, entry *yaml.Node, path string) {
	if k.Key == nil {
		f.problems.Missing(f.files.Pos(entry), path+".key", "is missing: set it to the expression that gives the group names")
		return
	}
	k.key = f.compileExpression(k.Key, path+".key", jinja.Compile)
	if k.Parent != nil && !yamlnode.IsNull(k.Parent) {
		k.parent = f.compileExpression(k.Parent, path+".parent_group", jinja.CompileText)
	}
	if k.Default != nil && k.TrailingSeparator != nil {
		f.addProblem(entry, path, "default_value and trailing_separator are mutually exclusive: keep one of them")
	}
}
