# The command line sets the directory and the port.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "conversation", worker = (
      modules = [(name = "conversation.js", esModule = embed "conversation.js")],
      compatibilityDate = "2026-12-01",
      # Without preventEviction, an object leaves memory after 10 idle seconds.
      durableObjectNamespaces = [(className = "Conversation", uniqueKey = "conversation", enableSql = true, preventEviction = true)],
      durableObjectStorage = (localDisk = "data"),
      bindings = [(name = "CONVERSATION", durableObjectNamespace = "Conversation")],
    )),
    (name = "data", disk = (writable = true)),
  ],
  sockets = [(name = "http", http = (), service = "conversation")],
);
