package restic

// IsFull reports whether the error of a save names a lack of space or quota. restic has no exit code for that.
func IsFull(err error) bool { return err != nil && remedies[0].pattern.MatchString(err.Error()) }
