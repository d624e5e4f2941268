# Built in the folder of this repository; a program with a go.mod of its own copies its files alone.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -o /server ./examples/compose/go
FROM scratch
COPY --from=build /server /server
USER 65532
