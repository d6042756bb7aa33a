package observed

import "time"

// MinBacklogAge is how long WAL may be on its way to a repository before it counts as a backlog.
const MinBacklogAge = 5 * time.Second
