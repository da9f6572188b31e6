package main

import "google.golang.org/protobuf/encoding/protowire"

// A message is encoded protobuf. The few messages here do not justify generated code.
type message []byte

func (m message) text(field protowire.Number, value string) message {
	return protowire.AppendString(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m message) number(field protowire.Number, value int64) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), uint64(value))
}

// field returns the value of a string or integer field, or zero values if it is absent.
func (m message) field(wanted protowire.Number) (text string, number uint64) {
	for len(m) > 0 {
		field, kind, n := protowire.ConsumeTag(m)
		m = m[n:]
		if field == wanted && kind == protowire.BytesType {
			text, _ = protowire.ConsumeString(m)
		} else if field == wanted {
			number, _ = protowire.ConsumeVarint(m)
		}
		m = m[protowire.ConsumeFieldValue(field, kind, m):]
	}
	return text, number
}

// rawCodec passes messages through gRPC unchanged.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.(message), nil }

func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*message) = append(message(nil), data...)
	return nil
}
