package report

import "errors"

// ErrorText returns the form of an error for JSON. It is empty for nil.
func ErrorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// TextError reverses ErrorText.
func TextError(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}
