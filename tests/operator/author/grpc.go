// Calls in gRPC, alone or on a stream. The node's reflection provides the schema.

package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	_ "google.golang.org/protobuf/types/known/timestamppb" // The schema imports this type.

	"onebox/operator/author/forms"
)

const grpcType = "application/grpc"

// statuses has the HTTP status of each gRPC code.
var statuses = []int{200, 499, 503, 400, 504, 404, 409, 403, 429,
	400, 409, 400, 501, 500, 503, 500, 401}

// encodeGRPC uses the schema of the first version. The methods that edits add or change get empty
// requests, and only the bytes of their responses matter.
func (e *execution) encodeGRPC(v forms.Visit) (w wire, err error) {
	if e.methods == nil {
		if e.methods, err = e.reflect(); err != nil {
			return w, fmt.Errorf("cannot read the schema by reflection: %w", err)
		}
	}
	method := e.methods.ByName(protoreflect.Name(v.Method))
	var request []byte
	if len(v.Request) > 0 {
		text, _ := json.Marshal(v.Request)
		message := dynamicpb.NewMessage(method.Input())
		if err := protojson.Unmarshal(text, message); err != nil {
			panic(err)
		}
		request, _ = proto.MarshalOptions{Deterministic: true}.Marshal(message)
	}
	w = wire{verb: http.MethodPost, path: "/" + serviceName + "/" + v.Method, contentType: grpcType}
	if v.Protocol == forms.GRPCStream {
		w.path = "/onebox.v1.Calls/Stream"
		request = encodeFields(map[protowire.Number]string{
			1: v.Method, 2: string(request), 3: v.Key, 4: v.Tenant})
	}
	w.body = frame(request)
	w.read = func(response *http.Response, reader *bufio.Reader) (int, forms.Object) {
		message, err := readFrame(reader)
		if err != nil || v.Protocol == forms.GRPC {
			return readStatus(response, reader, decode(method, message))
		}
		if code, _ := protowire.ConsumeVarint(field(message, 2)); code != 0 {
			return statuses[code], forms.Object{"detail": string(field(message, 3))}
		}
		return http.StatusOK, decode(method, field(message, 1))
	}
	return w, nil
}

// readStatus reads the trailers. An early refusal has its status in the headers.
func readStatus(response *http.Response, reader io.Reader, body forms.Object) (int, forms.Object) {
	io.Copy(io.Discard, reader)
	get := func(name string) string {
		return cmp.Or(response.Trailer.Get(name), response.Header.Get(name))
	}
	code, err := strconv.Atoi(get("Grpc-Status"))
	switch {
	case err != nil:
		return 0, nil
	case code != 0:
		body = forms.Object{"detail": get("Grpc-Message")}
	}
	return statuses[code], body
}

func decode(method protoreflect.MethodDescriptor, encoded []byte) (body forms.Object) {
	if method != nil {
		message := dynamicpb.NewMessage(method.Output())
		proto.Unmarshal(encoded, message)
		text, _ := protojson.Marshal(message)
		json.Unmarshal(text, &body)
	}
	return body
}

func (e *execution) reflect() (protoreflect.MethodDescriptors, error) {
	const fileContainingSymbol, fileDescriptorResponse = 4, 4
	request := frame(encodeFields(map[protowire.Number]string{fileContainingSymbol: serviceName}))
	const path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
	response, err := e.client.Post(e.node.URL()+path, grpcType, bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	message, err := readFrame(response.Body)
	var source descriptorpb.FileDescriptorProto
	encoded := field(field(message, fileDescriptorResponse), 1)
	if err := cmp.Or(err, proto.Unmarshal(encoded, &source)); err != nil {
		return nil, err
	}
	file, err := protodesc.FileOptions{AllowUnresolvable: true}.New(&source, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	return file.Services().Get(0).Methods(), nil
}

func frame(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

func readFrame(reader io.Reader) ([]byte, error) {
	var prefix [5]byte
	if _, err := io.ReadFull(reader, prefix[:]); err != nil {
		return nil, err
	}
	message := make([]byte, binary.BigEndian.Uint32(prefix[1:]))
	_, err := io.ReadFull(reader, message)
	return message, err
}

func encodeFields(fields map[protowire.Number]string) (message []byte) {
	for number, value := range fields {
		message = protowire.AppendString(protowire.AppendTag(message, number, protowire.BytesType), value)
	}
	return message
}

// field returns the content of the first field with a number, or an encoded integer.
func field(message []byte, wanted protowire.Number) []byte {
	for {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if value := message[protowire.SizeTag(number):size]; number == wanted {
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			return value
		}
		message = message[size:]
	}
}
