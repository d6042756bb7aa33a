// Package large tests how data and WAL are moved, and measures that beside bare pgBackRest.
package large
