package command

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/rogpeppe/go-internal/testscript"
)

// TestEC2Scripts runs testdata/ec2 against an EC2 with db1 and db2. `ec2 STATE` sets that of db2, and
// `ec2 deny` takes the rights away.
func TestEC2Scripts(t *testing.T) {
	ec2 := &awstest.EC2{}
	for _, n := range []string{"1", "2"} {
		ec2.Put(awstest.Instance{
			ID: "i-" + n, Address: "10.0.0." + n, Tags: map[string]string{"Name": "db" + n, "pgrun:groups": "etcd,postgres"},
		})
	}
	server := httptest.NewServer(ec2)
	t.Cleanup(server.Close)
	testscript.Run(t, testscript.Params{
		Dir: "testdata/ec2",
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": expectExit,
			"ec2": func(_ *testscript.TestScript, _ bool, args []string) {
				if args[0] == "deny" {
					ec2.Fail(awstest.Fault{Status: 403, Code: "UnauthorizedOperation"})
					return
				}
				ec2.SetState("i-2", args[0])
			},
		},
		Setup: func(e *testscript.Env) error {
			e.Setenv("HOME", e.WorkDir)
			for _, variable := range awstest.Environment(server.URL, e.WorkDir) {
				name, value, _ := strings.Cut(variable, "=")
				e.Setenv(name, value)
			}
			return nil
		},
	})
}
