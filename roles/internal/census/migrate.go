package census

import "reflect"

// markUnread marks the databases that release 0.4.0 could not read, and stored without a mark. For any other, the query
// returns a list of libraries.
func (c *Census) markUnread() {
	for i, d := range c.Databases {
		if d.AcceptsConnections() && reflect.ValueOf(d.Content).IsZero() {
			c.Databases[i].IsUnread = true
		}
	}
}
