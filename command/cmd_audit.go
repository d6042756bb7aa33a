package command

import (
	"cmp"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/auditreport"
	"github.com/pgrun/pgrun/internal/status/audit"
)

const auditHelp = `Each finding has what was seen, and how to mend it. cluster.hardening: cis mends
most; cluster.audit_waivers accepts others. The command changes nothing, and
takes no locks.

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      only hosts of this pattern
` + localHelp + `  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
  -v, --verbose            also list the checks that passed, or are manual
      --output FORMAT      text, json or html. json: one line per cluster with
                           the field "ok", then one line per check. html: the
                           page of pgrun status, with all checks

Exit codes: 0 nothing is open, 4 invalid input, 6 a finding is open, or a check
could not be made`

func (p *program) auditCommand() *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "Checks running clusters against the CIS benchmark for PostgreSQL",
		UsageText: "pgrun audit [flags]", Description: auditHelp,
		Flags: flagsOf("inventory extra-vars limit local as user private-key verbose output"),
		Action: func(c *cli.Context) error {
			if err := checkStatusFlags(c); err != nil {
				return err
			}
			return p.withStatusPlan(c, listStatusActions(c, audit.Action), p.showAudit)
		},
	}
}

func (p *program) showAudit(c *cli.Context, run statusRun) error {
	clusters, err := p.collectClusters(c, run, true)
	if err != nil {
		return err
	}
	var reports []auditreport.Report
	isOK := true
	for _, cluster := range clusters {
		reports, isOK = append(reports, *cluster.Audit), isOK && cluster.Audit.IsOK()
	}
	switch c.String("output") {
	case "html":
		err = p.writePage(c, run, clusters)
	case "json":
		err = auditreport.WriteJSON(p.stdout, reports)
	default:
		err = auditreport.WriteText(p.stdout, reports, c.Bool("verbose"))
	}
	return cmp.Or(err, exitUnless(isOK))
}
