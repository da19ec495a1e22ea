package avocet.client;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.SettableBeanProperty;
import com.fasterxml.jackson.databind.deser.std.DelegatingDeserializer;
import com.fasterxml.jackson.databind.util.ClassUtil;
import com.fasterxml.jackson.databind.util.NameTransformer;
import com.fasterxml.jackson.databind.util.TokenBuffer;
import java.io.IOException;
import java.util.LinkedHashSet;
import java.util.Set;

/**
 * Rejects an object that lacks a property of a primitive type. Jackson can do so only for the
 * parameters of a constructor, and not for fields, setters and builders.
 */
final class RequiredPrimitives extends BeanDeserializerModifier {
  private static final long serialVersionUID = 1;

  @Override
  public JsonDeserializer<?> modifyDeserializer(
      DeserializationConfig config, BeanDescription description, JsonDeserializer<?> original) {
    Class<?> type = original.handledType(); // the description of Long is that of long
    if (type != null && type.isPrimitive()) {
      return new ZeroIfAbsent(original);
    }
    if (!(original instanceof BeanDeserializerBase bean) || primitives(bean).isEmpty()) {
      return original;
    }
    // A delegating creator reads another type, whose properties need not be those of this class.
    var creators = bean.getValueInstantiator();
    return creators.canCreateUsingDelegate() && !creators.canCreateFromObjectWith()
        ? original : new Checked(bean);
  }

  private static Set<String> primitives(BeanDeserializerBase bean) {
    var names = new LinkedHashSet<String>();
    bean.properties().forEachRemaining(property -> {
      if (property.getType().isPrimitive() && !property.isIgnorable()) {
        names.add(property.getName());
      }
    });
    return names;
  }

  /** Jackson would reject a record's ignored component as null. Checked covers the others. */
  private static final class ZeroIfAbsent extends DelegatingDeserializer {
    private static final long serialVersionUID = 1;

    ZeroIfAbsent(JsonDeserializer<?> primitive) {
      super(primitive);
    }

    @Override
    protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> primitive) {
      return new ZeroIfAbsent(primitive);
    }

    @Override
    public Object getAbsentValue(DeserializationContext context) {
      return ClassUtil.defaultValue(handledType());
    }
  }

  private static final class Checked extends DelegatingDeserializer {
    private static final long serialVersionUID = 1;

    Checked(JsonDeserializer<?> bean) {
      super(bean);
    }

    @Override
    protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> bean) {
      return new Checked(bean);
    }

    @Override
    public JsonDeserializer<Object> unwrappingDeserializer(NameTransformer names) {
      return new Checked(getDelegatee().unwrappingDeserializer(names));
    }

    @Override
    public Object deserialize(JsonParser parser, DeserializationContext context)
        throws IOException {
      if (parser.isExpectedStartObjectToken()) {
        parser.nextToken();
      }
      // After a type id, the parser is already inside the object.
      if (!parser.hasToken(JsonToken.FIELD_NAME) && !parser.hasToken(JsonToken.END_OBJECT)) {
        return super.deserialize(parser, context);
      }
      var bean = (BeanDeserializerBase) getDelegatee();
      Set<String> missing = primitives(bean);
      TokenBuffer copy = context.bufferForInputBuffering(parser);
      copy.writeStartObject();
      for (; parser.hasToken(JsonToken.FIELD_NAME); parser.nextToken()) {
        SettableBeanProperty property = bean.findProperty(parser.currentName()); // also by alias
        if (property != null) {
          missing.remove(property.getName());
        }
        copy.copyCurrentStructure(parser);
      }
      copy.writeEndObject();
      if (!missing.isEmpty()) {
        return context.reportInputMismatch(this,
            "%s lacks %s; give an optional field a type such as Long or Boolean",
            handledType().getSimpleName(), missing);
      }
      try (JsonParser buffered = copy.asParserOnFirstToken()) {
        return super.deserialize(buffered, context);
      }
    }
  }
}
