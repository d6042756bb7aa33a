package observed

// CrashSubject is the subject of the note about a recent crash, which reports show directly below the impact.
const CrashSubject = "crash"
