// Package report shows a run to its operator. Every reporter reads the same
// ordered stream of runner.Event:
//
//	Terminal  shows at the bottom how far the run is and what the hosts are doing,
//	          and above it what has happened
//	Plain     writes lines only, for pipes, NO_COLOR and TERM=dumb; it says now and
//	          then which long steps still run
//	JSON      writes the events, one a line
//	Log       writes the same with timestamps to a file that only its owner can read
//
// Terminal and Plain show changes, failures and notes. Equal lines of several hosts
// are one line, which waits a few seconds for all of them; failures are shown at
// once. Unless Verbose is set, unchanged steps are summed up in one line for each
// play, and a play with nothing else to show prints nothing.
// Each section at the end has about 20 lines; the rest is only counted. Text
// from hosts is cleaned of control bytes and indented, so that no host can write a
// line that looks like pgrun's own.
package report
