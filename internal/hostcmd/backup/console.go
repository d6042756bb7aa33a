package backup

import (
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
)

// verboseOption makes pgBackRest log its phases and each file. Unlike `pgbackrest info`, that has bytes in all
// versions, and pgBackRest has no translations.
const verboseOption = "--log-level-console=detail"

var (
	logLine  = regexp.MustCompile(`^(?:[-\d]+ [:.\d]+ )?P\d+ +([A-Z]+): (.*)`)
	fileLine = regexp.MustCompile(`[( >/]([.\d]+)([KMG]?)B, ([.\d]+)%\)`)
	// Before 2.59.2, a differential or incremental backup stores an empty block map for a file that is truncated
	// meanwhile. No version can build on that map (pgBackRest pull request 2842).
	emptyMapError = regexp.MustCompile(`ERROR: \[042\]: .*unexpected eof$`)
)

// console reads pgBackRest's verbose log, and passes on only warnings and errors.
type console struct {
	out    io.Writer
	onInfo func(message string) // may be nil

	partial   string
	isVerbose bool // the message that a line may continue

	hasEmptyMap bool // read it after the program has exited

	mu     sync.Mutex
	copied gauge.Reading
	last   string
}

func (c *console) Write(data []byte) (int, error) {
	lines := strings.Split(c.partial+string(data), "\n")
	c.partial = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if match := logLine.FindStringSubmatch(line); match != nil {
			c.isVerbose = match[1] == "INFO" || match[1] == "DETAIL"
			c.recordMessage(match[2])
			if match[1] == "INFO" && c.onInfo != nil {
				c.onInfo(match[2])
			}
		}
		if !c.isVerbose {
			c.hasEmptyMap = c.hasEmptyMap || emptyMapError.MatchString(line)
			fmt.Fprintln(c.out, line)
		}
	}
	return len(data), nil
}

func (c *console) recordMessage(message string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = message
	match := fileLine.FindStringSubmatch(message)
	if match == nil {
		return
	}
	c.last = message[:strings.LastIndex(message, "%)")+2]
	size, _ := strconv.ParseFloat(match[1], 64)
	percent, _ := strconv.ParseFloat(match[3], 64)
	c.copied.Done += int64(math.Ldexp(size, 10*strings.Index(" KMG", match[2])))
	if percent > 0 {
		c.copied.Total = int64(float64(c.copied.Done) * 100 / percent)
	}
}

// readCopy returns how much of the files is copied.
func (c *console) readCopy(_ context.Context, a *activity) (gauge.Reading, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reading := c.copied
	reading.Unit, reading.Pulse = gauge.Bytes, a.ioPulse
	return reading, nil
}

func (c *console) quoteLast() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("pgBackRest waits for another host or for PostgreSQL; it last logged %.160q", c.last)
}

func (c *console) countCopied() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copied.Done
}
