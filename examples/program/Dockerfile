FROM node:26-slim
# The tarball comes from `npm pack` in a clone of quorum-level: see examples/program/README.md.
# Its folder is apart from the program's, which keeps its own version of Level.
COPY quorum-level-*.tgz /opt/quorum-level/
RUN cd /opt/quorum-level && npm install ./quorum-level-*.tgz abstract-level@3 classic-level@3 aws4fetch@1
WORKDIR /app
# Install your program here instead.
RUN npm install dynalite@4.0.0
ENV PATH=/opt/quorum-level/node_modules/.bin:/app/node_modules/.bin:$PATH
# The program belongs to root, and the data to the user `node`.
RUN mkdir /data && chown node:node /data
VOLUME /data
# `node`, as a number: Kubernetes cannot check runAsNonRoot by a name.
USER 1000:1000
ENTRYPOINT ["quorum-level"]
