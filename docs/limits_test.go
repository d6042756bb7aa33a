package docs_test

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// limitConstants has a line for each row of limits.md, with the constants behind its figures. A name without a
// directory is in that of the name before.
const limitConstants = `internal/base/inputfile.MaxSize config.maxNodes
internal/base/yamlnode.MaxDepth
config.maxAliasedBytes .maxAliased
inventory.maxDirDepth
internal/base/inputfile.MaxListing inventory.maxScriptValues
config.commandTimeout
inventory.maxRenderedBytes .maxRendered
inventory.maxLevels
inventory.maxHosts
inventory.maxListings
inventory.maxGraph
internal/base/inputfile.MaxSize
config.maxSecret
internal/ansible/vault.maxPasswordSize
command.maxSudoPassword
internal/ansible/vault.MaxPlain
command.maxVaultString
internal/ansible/vault.MaxFile
internal/run/openssh.maxConfigSize .maxIncludes
runner/ssh.maxKeySize
runner/ssh.maxKnownHosts
playbooks.maxPlays
playbooks.maxImports
internal/ansible/tasks/taskload.maxTasks
internal/ansible/tasks/run.maxIncludeDepth
internal/ansible/jinja.maxBytes .maxItems
internal/ansible/jinja.maxTotalBytes .maxDepth .renderTimeout
internal/ansible/variables.maxDepth
internal/ansible/variables.maxItems
internal/ansible/tasks/plan.maxPipeOutput
internal/run/local.maxVerbatim
internal/ansible/tasks/files.maxEditSize
internal/ansible/tasks/commands.maxDownloadSize`

var limitFigure = regexp.MustCompile(`(\d+(?:,\d{3})*)(?: (KiB|MiB|s)\b)?`)

func TestTheTableOfLimitsHasTheConstants(t *testing.T) {
	page, err := os.ReadFile("limits.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := slices.DeleteFunc(strings.Split(string(page), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "| ")
	})[1:]
	names := strings.Split(limitConstants, "\n")
	if len(rows) != len(names) {
		t.Fatalf("the table has %d rows, limitConstants %d", len(rows), len(names))
	}
	units := map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "s": int64(time.Second)}
	for i, row := range rows {
		var stated, actual []int64
		for _, figure := range limitFigure.FindAllStringSubmatch(strings.Split(row, "|")[2], -1) {
			number, _ := strconv.ParseInt(strings.ReplaceAll(figure[1], ",", ""), 10, 64)
			stated = append(stated, number*units[figure[2]])
		}
		var constants map[string]ast.Expr
		for name := range strings.FieldsSeq(names[i]) {
			dir, name, _ := strings.Cut(name, ".")
			if dir != "" {
				constants = parseConstants(t, dir)
			}
			actual = append(actual, evalConstant(t, constants, name))
		}
		if !slices.Equal(stated, actual) {
			t.Errorf("%s, but %s are %d", row, names[i], actual)
		}
	}
}

// parseConstants reads the source of a package, since most limits are not exported.
func parseConstants(t *testing.T, dir string) map[string]ast.Expr {
	t.Helper()
	constants := map[string]ast.Expr{}
	paths, _ := filepath.Glob(filepath.Join("..", dir, "*.go")) // the pattern is well-formed
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, is := n.(*ast.ValueSpec); is && len(spec.Values) == 1 {
				constants[spec.Names[0].Name] = spec.Values[0]
			}
			_, isFunction := n.(*ast.FuncDecl)
			return !isFunction
		})
	}
	return constants
}

var constantName = regexp.MustCompile(`\b[A-Za-z][\w.]*`)

func evalConstant(t *testing.T, constants map[string]ast.Expr, name string) int64 {
	t.Helper()
	if name == "time.Second" {
		return int64(time.Second)
	}
	if constants[name] == nil {
		t.Fatalf("there is no constant %s", name)
	}
	text := constantName.ReplaceAllStringFunc(types.ExprString(constants[name]), func(inner string) string {
		return fmt.Sprint(evalConstant(t, constants, inner))
	})
	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	number, _ := constant.Int64Val(result.Value)
	return number
}
