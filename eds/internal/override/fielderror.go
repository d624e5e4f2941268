package override

// FieldError is a validation error that concerns one value, so that a form can show it at that field.
type FieldError struct {
	Field string // The API's name for the value.
	Err   error
}

// InField marks err as concerning one field, and leaves its message unchanged. It returns nil if err is nil.
func InField(field string, err error) error {
	if err == nil {
		return nil
	}
	return &FieldError{Field: field, Err: err}
}

func (e *FieldError) Error() string { return e.Err.Error() }
func (e *FieldError) Unwrap() error { return e.Err }
