// Package report shows a run to its operator. Every reporter reads the same
// ordered stream of runner.Event:
//
//	Terminal  shows the run's progress and the hosts' activity at the bottom,
//	          and the finished steps above it
//	Plain     writes lines only, for pipes, NO_COLOR and TERM=dumb; it periodically
//	          lists long steps that are still running
//	JSON      writes the events, one per line
//	Log       writes the same with timestamps to a file that only its owner can read
//
// Terminal and Plain show changes, failures and notes. Identical lines from several hosts are merged, so each line is
// delayed a few seconds for the other hosts; failures are shown at once. Unless Verbose is set, unchanged steps are
// summarized in one line per play, and a play with nothing else to show prints nothing. Each section at the end of the
// run shows about 20 lines, followed by the number of omitted lines. Text from hosts is stripped of control bytes and
// indented, so that a host cannot forge a line of pgrun's own output.
package report
